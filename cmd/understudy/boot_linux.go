package main

import (
	"os"
	"strings"
)

// hostBoot returns the kernel's id of this boot, or "" if that is hidden.
func hostBoot() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}
