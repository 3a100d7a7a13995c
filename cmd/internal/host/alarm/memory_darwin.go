package alarm

import "golang.org/x/sys/unix"

// systemMemory returns the host's memory in bytes, or what memoryTotal finds if that is unknown.
func systemMemory() uint64 {
	if total, err := unix.SysctlUint64("hw.memsize"); err == nil {
		return total
	}
	return memoryTotal("/")
}
