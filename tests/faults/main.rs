//! Crashes, kills, power cuts, lost networks and lost machines.

mod crash;
mod hosts;
mod kill;
mod machines;
mod network;
mod power;
mod shares;
