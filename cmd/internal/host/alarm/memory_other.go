//go:build !darwin

package alarm

// systemMemory returns the bytes of memory available to the process, or 0 if that is unknown.
func systemMemory() uint64 { return memoryTotal("/") }
