//! The history on disk: restarts, kills, damage, full disks, and directories that it must reject.

#![cfg(target_os = "linux")]

mod changed;
mod churn;
mod clock;
mod constant;
mod damage;
mod disk;
mod exact;
mod first_row;
mod fixture;
mod floats;
mod flood;
mod kill;
mod limited;
mod opening;
mod read_only;
mod redefined;
mod refused;
mod restart;
mod slowest;
mod upgrade;
