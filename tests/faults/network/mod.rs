//! Network failures of every kind. A job must have the same result as a clean run, or the right exit code without
//! losing progress.

mod activations;
mod answers;
mod away;
mod calls;
mod compression;
mod connections;
mod cuts;
mod downloads;
mod elsewhere;
mod ends;
mod far;
mod first_reset;
mod gateways;
mod grpc;
mod hostile;
mod keys;
mod lives;
mod loading;
mod middleman;
mod parts;
mod passing;
mod probes;
mod refused;
mod relay;
mod size_limit;
mod slow;
mod suspend;
mod sweep;
mod transient;
mod tunnel;
mod unreadable;
mod uploads;
mod without_graphql;
