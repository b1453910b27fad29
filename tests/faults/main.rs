//! Crashes, kills, power cuts, lost networks and lost machines.

mod crash;
mod home;
mod hosts;
mod kill;
mod machines;
mod network;
mod power;
mod read_errors;
mod shares;
