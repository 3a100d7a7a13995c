package main

import (
	"os"
	"strconv"
	"syscall"
)

// hangUp ends this process's TCP connections and gives up its ports. The kernel does so for a
// process that has ended, but not while one of its threads waits for a disk that does not answer:
// until then clients and peers would talk to a dead node.
func hangUp() {
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return // as much as was known without it
	}
	for _, file := range open {
		fd, err := strconv.Atoi(file.Name())
		if err != nil {
			continue
		}
		switch at, _ := syscall.Getsockname(fd); at.(type) {
		case *syscall.SockaddrInet4, *syscall.SockaddrInet6:
			_ = syscall.Shutdown(fd, syscall.SHUT_RDWR) // of one that has no connection any more it is refused
		}
	}
}
