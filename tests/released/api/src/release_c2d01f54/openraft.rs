// Generated from commit c2d01f54. Do not edit.
