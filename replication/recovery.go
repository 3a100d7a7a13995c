package replication

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
)

// SoloMembership returns the membership conf (a Machine's Conf) reduced to the single voter id,
// whose peer address is address. It recovers a group that has permanently lost its majority, and is
// safe only if no other member ever runs again with its old data. It fails if id is not a member.
func SoloMembership(conf []byte, id uint64, address string) ([]byte, error) {
	m, err := decodeMembership(conf)
	if err != nil {
		return nil, err
	}
	if !m.member(id) {
		return nil, fmt.Errorf("node %d is not a member of the group", id)
	}
	solo := membership{
		raft:      &pb.ConfState{Voters: []uint64{id}, AutoLeave: new(false)},
		addresses: map[uint64]string{id: address},
		removed:   m.removed,
	}
	for _, other := range m.ids() {
		if other != id {
			solo.removed = append(solo.removed, other)
		}
	}
	return solo.encode(), nil
}

// MemberAddresses returns the peer addresses of the members in conf (a Machine's Conf), by node.
func MemberAddresses(conf []byte) (map[uint64]string, error) {
	m, err := decodeMembership(conf)
	return m.addresses, err
}
