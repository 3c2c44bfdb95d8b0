//! Fault injection: which writes and commits of a run fail, and how.
//! Spec: §7 "Store failures"

use crate::error::StoreError;

/// How a chosen step fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreFaultMode {
    /// Nothing was written.
    Lost,
    /// The write was applied, but the caller gets an error.
    AppliedButReportedLost,
    /// Nothing was written, and the whole transaction ended with it, as a full disk can do.
    EndsTransaction,
}

/// The steps `from <= step < until` fail with `error`. A step is one write statement or one commit of a transaction that
/// wrote, counted from 0 since the plan was set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InjectedStoreFault {
    /// The first step that fails.
    pub from: u64,
    /// The first step that works again.
    pub until: u64,
    /// How they fail.
    pub how: StoreFaultMode,
    /// The error that the caller gets.
    pub error: StoreError,
}

/// Which steps fail. The default, [`FaultPlan::none`], fails none and costs one comparison per
/// step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultPlan {
    faults: Vec<InjectedStoreFault>,
    /// The step from which each commit fails if it changes a row.
    pub(crate) full_from: Option<u64>,
}

impl FaultPlan {
    /// Nothing fails.
    #[must_use]
    pub fn none() -> Self {
        Self::default()
    }

    /// One step fails: the `step`th, counted from 0.
    #[must_use]
    pub fn nth(step: u64, how: StoreFaultMode, error: StoreError) -> Self {
        Self::none().with_fault(InjectedStoreFault {
            from: step,
            until: step.saturating_add(1),
            how,
            error,
        })
    }

    /// Every step fails from now on.
    #[must_use]
    pub fn always(error: StoreError) -> Self {
        Self::none().with_fault(InjectedStoreFault {
            from: 0,
            until: u64::MAX,
            how: StoreFaultMode::Lost,
            error,
        })
    }

    /// From `step` on, statements succeed, but their commit fails. That is how SQLite meets a full disk.
    #[must_use]
    pub fn full_disk(step: u64) -> Self {
        Self { full_from: Some(step), ..Self::none() }
    }

    /// Adds a fault to this plan. If two faults cover a step, the first one added applies.
    #[must_use]
    pub fn with_fault(mut self, fault: InjectedStoreFault) -> Self {
        self.faults.push(fault);
        self
    }

    /// Returns the fault at `step`, if any.
    pub(crate) fn fault_at(&self, step: u64) -> Option<(StoreFaultMode, StoreError)> {
        self.faults
            .iter()
            .find(|fault| fault.from <= step && step < fault.until)
            .map(|fault| (fault.how, fault.error))
    }
}
