package ctl

import "golang.org/x/sys/unix"

// peerProcess returns the ID of the process at the other end of a Unix socket. The ID is 0 for a
// process in another container.
func peerProcess(socket int) (int, error) {
	peer, err := unix.GetsockoptUcred(socket, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0, err
	}
	return int(peer.Pid), nil
}
