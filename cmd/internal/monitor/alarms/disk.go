package alarms

import (
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/diskspace"
)

// NewDiskAccount returns the account of a data directory's disk, for Options.Disk. If gauges is nil,
// the account asks the file system.
func NewDiskAccount(dir *datadir.Dir, gauges alarm.Gauges, limits alarm.Limits) *diskspace.Account {
	account := diskspace.New(diskspace.Options{
		Used: dir.UsedBytes,
		Gauge: func() (free, total int64) {
			if gauges != nil {
				r := gauges()
				return int64(r.DiskFree), int64(r.DiskTotal)
			}
			usage, _ := dir.FS().GetDiskUsage(dir.Path()) // after an error the total is 0, which means unknown
			return int64(usage.AvailBytes), int64(usage.TotalBytes)
		},
	})
	setFloor(account, limits)
	return account
}

func setFloor(account *diskspace.Account, limits alarm.Limits) {
	account.SetFloor(func(total int64) int64 { return int64(limits.DiskBytes(alarm.Reading{DiskTotal: uint64(total)})) })
}

// withDisk replaces the disk's part of a reading by the account's. Borrowed space counts as free.
func withDisk(r alarm.Reading, disk diskspace.Reading) alarm.Reading {
	if disk.Total > 0 {
		r.DiskTotal = uint64(disk.Total)
		r.DiskFree = uint64(min(disk.Free+disk.Borrowed, disk.Total))
		r.DiskFull = disk.Full()
	}
	return r
}
