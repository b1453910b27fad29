//! What the integration tests need beyond the documented library. Other programs must not rely on it.

use std::sync::Arc;

use super::{Answers, Caller, Connection, Question, Runner};
use crate::commands::cancel_and_undo_job;
use crate::error::Result;
use crate::job::JobId;
use crate::session::Session;
use crate::session::server::{Server, Servers};

#[doc(hidden)]
impl Runner {
    /// A runner with the journal and the delays of this session.
    pub fn for_test(session: Session, server: &Connection) -> Self {
        let server = Server::from_connection(server);
        Runner(Caller {
            session,
            servers: Servers {
                source: Some(server.clone()),
                main: server,
            },
            confirm: Arc::new(Answers(|_: &Question| false)),
            slots: None,
        })
    }

    /// Does what `jobs cancel` does with one job.
    pub async fn test_cancel(&self, id: &JobId) -> Result<()> {
        cancel_and_undo_job(&self.0.session, &self.0.servers, id, false).await
    }
}
