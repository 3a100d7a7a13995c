package alarms

import (
	"errors"
	"fmt"
)

// RoomForSeed returns an error if the disk has no room for a snapshot, which includes all streams.
func (s *Service) RoomForSeed() error {
	r := s.gauges()
	var limit uint64
	for _, g := range s.groups.Locals() {
		limit += g.State.Files().Bytes()
	}
	minimum := s.limits().DiskBytes(r)
	if limit == 0 || r.DiskTotal == 0 || r.DiskFree >= limit+minimum {
		return nil
	}
	return fmt.Errorf("the snapshot needs %d MiB for streams, but node %d has %d MiB of disk free and must keep %d MiB: free some space, or use another node",
		limit>>20, s.groups.Self(), r.DiskFree>>20, minimum>>20)
}

// RoomForSearch returns an error if a search of the message history might raise the memory alarm.
func (s *Service) RoomForSearch() error {
	r := s.gauges()
	if limit := s.limits().MemoryBytes(r); limit > 0 && r.MemoryUsed > limit/10*9 {
		return errors.New("the node is close to its memory alarm: search a standby or a backup")
	}
	return nil
}
