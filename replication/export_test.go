package replication_test

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/replication/simtest"
)

func TestAnExportEndsOnlyIfItKeepsSpaceFromALowDisk(t *testing.T) {
	const size = 16 << 20
	traffic := func(m *member) { m.write(16) }
	for name, c := range map[string]struct {
		free   int64
		change func(*member)
		ends   bool
	}{
		"traffic with room":    {size, traffic, false},
		"a full, idle disk":    {0, func(*member) {}, false},
		"traffic without room": {0, traffic, true},
		"a purge without room": {0, func(m *member) { _ = m.group().Submit(simtest.Settle(), 1) }, true},
	} {
		replay.Test(t, func(t *testing.T) {
			var used atomic.Int64
			m := options(t, 1)
			m.opts.Disk = diskspace.New(diskspace.Options{Gauge: func() (free, total int64) { return size - used.Load(), size }})
			m.start()
			defer m.stop()
			<-m.reg
			traffic(m)
			idle()
			e, err := m.group().Export(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			defer e.Close()
			c.change(m)
			idle()
			used.Store(size - c.free)
			idle()
			_, err = e.WriteTo(io.Discard)
			if (e.Context().Err() != nil) != c.ends || (err != nil && strings.Contains(err.Error(), "enlarge the disk")) != c.ends {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
