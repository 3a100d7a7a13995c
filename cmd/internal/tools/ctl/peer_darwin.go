package ctl

import "golang.org/x/sys/unix"

// peerProcess returns the ID of the process at the other end of a Unix socket.
func peerProcess(socket int) (int, error) {
	return unix.GetsockoptInt(socket, unix.SOL_LOCAL, unix.LOCAL_PEERPID)
}
