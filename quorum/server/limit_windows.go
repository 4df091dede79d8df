package server

import "math"

// openFiles returns a very large number, because Windows does not limit the open files of a process.
func openFiles() int { return math.MaxInt32 }
