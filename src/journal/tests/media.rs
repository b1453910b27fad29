//! Media for the tests of this module: one records the order of calls, one gives access to its records.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::error::{Error, Kind, Result};
use crate::journal::store::ledger::{Changes, Medium, RecordReceiver};
use crate::journal::store::record::Address;

pub(in crate::journal) type Calls = Arc<Mutex<Vec<&'static str>>>;

/// Records the order of the calls and fails in a chosen one.
pub(in crate::journal) struct Recorder<M> {
    pub(in crate::journal) inner: M,
    pub(in crate::journal) calls: Calls,
    pub(in crate::journal) failing: Option<&'static str>,
}

impl<M: Medium> Recorder<M> {
    fn call(&self, name: &'static str) -> Result<()> {
        self.calls.lock().unwrap().push(name);
        if self.failing == Some(name) {
            Err(Error::new(
                Kind::Exhausted,
                format!("no room left in {name}"),
            ))
        } else {
            Ok(())
        }
    }
}

impl<M: Medium> Medium for Recorder<M> {
    fn load(&mut self, take: &mut RecordReceiver<'_>) -> Result<()> {
        self.inner.load(take)
    }
    fn write(&mut self, changes: &Changes) -> Result<()> {
        self.call("write")?;
        self.inner.write(changes)
    }
    fn flush(&mut self) -> Result<()> {
        self.call("flush")?;
        self.inner.flush()
    }
    fn sync_data(&mut self) -> Result<()> {
        self.call("sync_data")?;
        self.inner.sync_data()
    }
}

/// Keeps the records in memory and gives access to them.
#[derive(Clone, Default)]
pub(in crate::journal) struct Memory(Arc<Mutex<BTreeMap<Address, Vec<u8>>>>);

impl Memory {
    pub(in crate::journal) fn records(&self) -> BTreeMap<Address, Vec<u8>> {
        self.0.lock().unwrap().clone()
    }
    pub(in crate::journal) fn of(records: BTreeMap<Address, Vec<u8>>) -> Self {
        Memory(Arc::new(Mutex::new(records)))
    }
}

impl Medium for Memory {
    fn load(&mut self, take: &mut RecordReceiver<'_>) -> Result<()> {
        let records = self.records();
        records
            .iter()
            .try_for_each(|(address, value)| take(&address.to_bytes(), Some(value)))
    }
    fn write(&mut self, changes: &Changes) -> Result<()> {
        let mut records = self.0.lock().unwrap();
        for (address, value) in changes {
            match value {
                Some(value) => drop(records.insert(*address, value.clone())),
                None => drop(records.remove(address)),
            }
        }
        Ok(())
    }
    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
    fn sync_data(&mut self) -> Result<()> {
        Ok(())
    }
}
