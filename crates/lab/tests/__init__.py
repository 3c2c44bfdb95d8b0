"""The system tests, by topic."""

import pytest

# Shows the values of a failed assertion in a helper too.
pytest.register_assert_rewrite("support")
