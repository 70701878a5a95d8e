// Generated from commit 041370af. Do not edit.
