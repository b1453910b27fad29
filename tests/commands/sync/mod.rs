//! `col copy --sync`: the standby equals its source after every run, and no write of another program is ever lost.

mod computed;
mod crashes;
mod failover;
mod histories;
mod living;
mod references;
mod sites;
mod standbys;
mod tenants;
