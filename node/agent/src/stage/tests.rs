//! Stages as users write them, with lines of our own.
