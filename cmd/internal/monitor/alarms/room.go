package alarms

import (
	"errors"
	"fmt"
)

// Room returns the bytes that are left before this node's alarms, or -1 for a resource without one.
func (s *Service) Room() (disk, memory, memoryLimit int64) {
	r, limits := s.gauges(), s.limits()
	disk, memory, memoryLimit = -1, -1, int64(limits.MemoryBytes(r))
	if r.DiskTotal > 0 {
		disk = max(int64(r.DiskFree)-int64(limits.DiskBytes(r)), 0)
	}
	if memoryLimit > 0 {
		memory = max(memoryLimit-int64(r.MemoryUsed-r.MemoryGarbage), 0)
	}
	return disk, memory, memoryLimit
}

// RoomForDrill returns an error if the memory could not hold a second copy of the node's state.
func (s *Service) RoomForDrill() error {
	if r := s.gauges(); r.MemoryTotal > 0 && r.MemoryUsed > r.MemoryTotal/5*2 {
		return fmt.Errorf("the node uses %d of %d MiB of memory, and a copy needs as much again: add memory, or wait for a smaller backlog",
			r.MemoryUsed>>20, r.MemoryTotal>>20)
	}
	return nil
}

// RoomForSearch returns an error if a search of the message history might raise the memory alarm.
func (s *Service) RoomForSearch() error {
	r := s.gauges()
	if limit := s.limits().MemoryBytes(r); limit > 0 && r.MemoryUsed > limit/10*9 {
		return errors.New("the node is close to its memory alarm: search a standby or a backup")
	}
	return nil
}
