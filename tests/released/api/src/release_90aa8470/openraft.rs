// Generated from commit 90aa8470. Do not edit.
