//! `col copy --sync`: the standby equals its source after every run, and no write of another program is ever lost.

mod centroids;
mod computed;
mod crashes;
mod failover;
mod histories;
mod living;
mod power_cuts;
mod references;
mod settings;
mod sites;
mod standbys;
mod tenants;
