package budget

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core"
)

// This file has what a node learns from others: their room, their publishes, and the groups without a replica here.

const (
	askTimeout = time.Second
	// roomInterval is the time between two questions for the other nodes' room.
	roomInterval = 500 * time.Millisecond
)

var usageOf = groups.NewQuery("stored-bytes", func(m *core.View, _ bool) usage { return measure(m) })

// report is what a node tells the others.
type report struct {
	Room Room `json:"room"`
	// Standbys is Options.Standbys. A standby may reach only some of the nodes.
	Standbys map[string]int64 `json:"standbys,omitempty"`
	// Published counts the messages that the node's clients have published, in each vhost with a rate.
	Published map[string]int64 `json:"published,omitempty"`
}

var reportMethod = peer.Method[peer.None, report]{Name: "budget"}

func (s *Service) report(peer.None) report {
	r := s.ownReport()
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Published = maps.Clone(s.published)
	return r
}

func (s *Service) ownReport() report {
	disk, memory, memoryLimit := s.o.Room()
	r := ample
	if disk >= 0 {
		r.Disk = min(disk, unlimited)
	}
	if memory >= 0 {
		r.Memory, r.MemoryLimit = min(memory, unlimited), memoryLimit
	}
	return report{Room: r, Standbys: s.o.Standbys()}
}

// roomOf returns the room that a group's vhosts share. The caller holds s.mu.
func (s *Service) roomOf(group uint64, own report) Room {
	if !s.shared {
		return ample
	}
	status := s.o.Groups.Status(group)
	var voters []Room
	for _, id := range status.Voters {
		if r, known := s.reports[id]; known {
			voters = append(voters, r.Room)
		} else if id == s.o.Groups.Self() {
			voters = append(voters, own.Room)
		}
	}
	room := ofMajority(voters)
	if !status.Remote {
		room = room.within(own.Room) // this node's own alarm blocks all its publishers
	}
	if l := s.o.Groups.Link(group); l.Waits() { // a full standby would stop the confirms of every vhost
		room.Disk = min(room.Disk, s.standbyRoom(l.ConfirmsFor, own))
	}
	return room
}

// standbyRoom returns a standby's disk space, as this node or else another one has heard it. The caller holds s.mu.
func (s *Service) standbyRoom(reader string, own report) int64 {
	if disk, heard := own.Standbys[reader]; heard {
		return disk
	}
	lowest := int64(unlimited)
	for _, r := range s.reports {
		if disk, heard := r.Standbys[reader]; heard {
			lowest = min(lowest, disk)
		}
	}
	return lowest
}

func (s *Service) askOthers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	set := s.o.Groups
	remote := slices.DeleteFunc(slices.Clone(set.Data()), func(id uint64) bool { return !set.Status(id).Remote })
	measured, _ := usageOf.AskEach(ctx, set, remote, true) // the last measurement of a silent group stays
	s.mu.Lock()
	maps.Copy(s.measured, measured)
	due := s.busy && (len(s.buckets) > 0 || (s.shared && time.Since(s.asked) >= roomInterval))
	next := s.nextStep(len(remote) > 0)
	s.mu.Unlock()
	if due {
		others := slices.DeleteFunc(slices.Clone(set.Running()), func(id uint64) bool { return id == set.Self() })
		reports, _ := reportMethod.CallAll(ctx, set.Peers(), others, peer.None{})
		s.takeReports(reports)
	}
	return next
}

// takeReports subtracts the other nodes' publishes since their last reports from the buckets.
func (s *Service) takeReports(reports map[uint64]report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	follows := time.Since(s.asked) < restInterval // the buckets have not saved up for a longer time either
	for id, r := range reports {
		for vhost, count := range r.Published {
			if before, known := s.reports[id].Published[vhost]; known && follows && s.buckets[vhost] != nil {
				s.buckets[vhost].messages -= float64(max(count-before, 0))
			}
		}
	}
	s.reports, s.asked = reports, time.Now()
}
