package daemon

import (
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/replication"
)

// memoryAlarm returns the bytes at which a node raises its memory alarm, or 0.
func memoryAlarm(c config.Config) uint64 { return c.Alarms().MemoryBytes(alarm.System(c.Data)()) }

// fitStore sizes the store's buffers. They may be empty when the alarm is raised,
// and fill afterwards, so they must fit into the memory above the alarm.
func fitStore(o *store.Options, alarmBytes uint64) {
	const smallest, largest = 2 << 20, 16 << 20
	o.MemTableBytes = largest
	if alarmBytes > 0 {
		o.MemTableBytes = min(max(alarmBytes/32, smallest), largest)
	}
	o.CacheBytes = int64(3 * o.MemTableBytes) // Pebble counts its two memtables against the cache
}

// fitReplication sizes the entries that a slow follower holds. It assumes that the followers have as much
// memory as their leader.
func fitReplication(alarmBytes uint64) func(*replication.Options) {
	return func(o *replication.Options) { o.InflightBytes = alarmBytes / 16 }
}
