//! The pages of one repository, at 80 and at 60 columns.
