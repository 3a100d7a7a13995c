package alarm

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Alarms is the set of resources that a node is low on. The bit values are stored in the system
// group's log.
type Alarms uint8

// The alarms.
const (
	Memory Alarms = 1 << iota
	Disk
)

// names has RabbitMQ's name for each alarm, and its reason text for connection.blocked.
var names = []struct {
	alarm        Alarms
	name, reason string
}{{Memory, "memory", "low on memory"}, {Disk, "disk", "low on disk"}}

// Names lists the alarms, "memory" and "disk"; empty, not nil, for none.
func (a Alarms) Names() []string {
	list := []string{}
	for _, n := range names {
		if a&n.alarm != 0 {
			list = append(list, n.name)
		}
	}
	return list
}

// Reason returns the text that blocked clients receive, in RabbitMQ's wording, or "" without
// alarms.
func (a Alarms) Reason() string {
	var reasons []string
	for _, n := range names {
		if a&n.alarm != 0 {
			reasons = append(reasons, n.reason)
		}
	}
	return strings.Join(reasons, " & ")
}

// Reading is a node's memory and disk usage in bytes. If a resource cannot be measured, both of its
// values are 0.
type Reading struct {
	MemoryUsed, MemoryTotal uint64 // the process's use, and the memory available to it
	MemoryGarbage           uint64 // the part of MemoryUsed that the runtime frees before it raises the alarm
	DiskFree, DiskTotal     uint64 // the data directory's file system
	DiskFull                bool   // the disk is too full, whatever the limits are
}

// Gauges measures a node's memory and disk usage.
type Gauges func() Reading

// Floor is the disk space that must stay free, in bytes or as a percentage of the disk.
type Floor struct {
	Bytes   uint64
	Percent float64
}

// Limits are the thresholds of the alarms.
type Limits struct {
	MemoryHigh  float64 // the share of MemoryTotal that may be used; 0 is no limit
	MemoryFixed uint64  // bytes; unless it is 0, it replaces MemoryHigh
	DiskFree    []Floor // the lowest floor applies; empty for no limit
}

// MemoryBytes is how much memory may be used, 0 for no limit.
func (l Limits) MemoryBytes(r Reading) uint64 {
	return cmp.Or(l.MemoryFixed, uint64(l.MemoryHigh*float64(r.MemoryTotal)))
}

// DiskBytes is how much of the disk has to be free, 0 for no limit.
func (l Limits) DiskBytes(r Reading) uint64 {
	var lowest uint64
	for i, f := range l.DiskFree {
		bytes := f.Bytes + uint64(f.Percent/100*float64(r.DiskTotal))
		if i == 0 || bytes < lowest {
			lowest = bytes
		}
	}
	return lowest
}

// slackPart sets the hysteresis: an alarm clears only when the memory or disk usage is back within
// its limit by a margin of limit/slackPart.
const slackPart = 20

// Evaluate returns the alarms for a reading. before has the previous alarms, for hysteresis.
func (l Limits) Evaluate(before Alarms, r Reading) Alarms {
	var now Alarms
	memory, disk := l.MemoryBytes(r), l.DiskBytes(r)
	if before&Memory != 0 {
		memory -= memory / slackPart
	}
	if before&Disk != 0 {
		disk += disk / slackPart
	}
	if memory > 0 && r.MemoryUsed > memory {
		now |= Memory
	}
	if r.DiskFull || (r.DiskTotal > 0 && r.DiskFree < disk) {
		now |= Disk
	}
	return now
}

// units maps a size suffix to its number of bytes.
var units = map[string]uint64{
	"": 1, "B": 1, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12, "KIB": 1 << 10, "MIB": 1 << 20, "GIB": 1 << 30, "TIB": 1 << 40,
}

// ParseFloors reads a list of sizes and percentages separated by commas, as "1GiB,5%": the lowest
// counts. "" and "0" are no limit.
func ParseFloors(text string) ([]Floor, error) {
	if text == "" || text == "0" {
		return nil, nil
	}
	var floors []Floor
	for _, part := range strings.Split(text, ",") {
		f, err := parseFloor(strings.TrimSpace(part))
		if err != nil {
			return nil, err
		}
		floors = append(floors, f)
	}
	return slices.Clip(floors), nil
}

func parseFloor(text string) (Floor, error) {
	number := strings.TrimRight(text, "%BbIiKkMmGgTt ")
	n, err := strconv.ParseFloat(strings.ReplaceAll(number, "_", ""), 64)
	unit := strings.ToUpper(strings.TrimSpace(text[len(number):]))
	if err != nil || !(n >= 0) {
		return Floor{}, fmt.Errorf("%q must be a size such as 1GiB, or a percentage such as 5%%", text)
	}
	if unit == "%" {
		if n > 100 {
			return Floor{}, fmt.Errorf("%q is more than 100%%", text)
		}
		return Floor{Percent: n}, nil
	}
	factor, ok := units[unit]
	if !ok {
		return Floor{}, fmt.Errorf("%q has an unknown unit: use B, KiB, MiB, GiB, TiB, KB, MB, GB, TB or %%", text)
	}
	n *= float64(factor)
	if n > 1<<62 {
		return Floor{}, fmt.Errorf("%q is too large", text)
	}
	return Floor{Bytes: uint64(n)}, nil
}
