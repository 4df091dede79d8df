package program

import "os"

// lostReader is always false, because Windows reports a closed pipe only to a write.
func lostReader(*os.File) bool { return false }
