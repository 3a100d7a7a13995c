package process

import (
	"time"

	"golang.org/x/sys/unix"
)

// ProcessorTime returns the processor time that the process has used.
func ProcessorTime() time.Duration {
	var used unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &used) // it fails for wrong arguments only
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
