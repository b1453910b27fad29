//! Hosts that share only a destination. A running host must never be considered dead, whatever its clock says. The
//! remains of a lost host must not block others for longer than the lease time. Two hosts must never write at the
//! same time.

mod leases;
mod watch;
