package diskspace

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

const mib = 1 << 20

// disk is a file system of 10,000 MiB whose alarm is at 8 %.
type disk struct {
	*Account
	used int64
}

func newDisk(used int64) *disk {
	d := &disk{used: used}
	d.Account = New(Options{
		Gauge: func() (free, total int64) { return 10000*mib - d.used, 10000 * mib },
		Used:  func() (int64, error) { return d.used, nil },
	})
	d.SetFloor(func(total int64) int64 { return total * 8 / 100 })
	return d
}

func TestEachPriorityLeavesItsShareOfTheAlarmsLimit(t *testing.T) {
	for p, want := range map[Priority]int64{Optional: 250 * mib, Replicating: 650 * mib, Reclaiming: 900 * mib} {
		d := newDisk(9000 * mib)
		d.SetBorrowed(50 * mib)
		release, err := d.TryReserve(p, want)
		if err != nil {
			t.Fatalf("priority %d: %v", p, err)
		}
		if _, err := d.TryReserve(p, 1); !errors.Is(err, ErrNoRoom) {
			t.Errorf("priority %d gets more than %d bytes: %v", p, want, err)
		}
		release()
		release()
		if got := d.Read().Available(p); got != want {
			t.Errorf("priority %d has %d bytes after the release", p, got)
		}
	}
}

func TestAReservationWaitsForRoom(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		d := newDisk(9000 * mib)
		release, _ := d.TryReserve(Optional, 200*mib)
		time.AfterFunc(time.Minute, release)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := d.Reserve(ctx, Optional, mib); !errors.Is(err, ErrNoRoom) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without room: %v", err)
		}
		if _, err := d.Reserve(t.Context(), Optional, mib); err != nil {
			t.Error(err)
		}
	})
}

func TestADiskOfUnknownSizeGrantsEveryReservation(t *testing.T) {
	for _, a := range []*Account{nil, New(Options{Gauge: func() (free, total int64) { return 0, 0 }})} {
		if _, err := a.TryReserve(Optional, 1<<50); err != nil || a.Read().Low() {
			t.Errorf("%+v: %v", a.Read(), err)
		}
	}
}

func TestAFailedWriteRevealsAQuotaUntilAProbeFits(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		d := newDisk(700 * mib)
		d.Failed(mib)
		d.used = 600 * mib
		d.Recount()
		for _, limit := range []int64{701 * mib, 900 * mib} {
			if r := d.Read(); r.Total != 700*mib || r.Free != 100*mib || r.Floor != 56*mib {
				t.Errorf("under the quota: %+v", r)
			}
			time.Sleep(time.Minute)
			d.Probe(func(bytes int64) bool {
				d.Failed(1) // the probe has taken another write's space
				return d.used+bytes <= limit
			})
		}
		if r := d.Read(); r.Quota {
			t.Errorf("after the quota was raised: %+v", r)
		}
	})
}

func TestAFailureThatTheGaugeExplainsRevealsNoQuota(t *testing.T) {
	d := newDisk(9990 * mib)
	d.Failed(mib)
	if r := d.Read(); r.Quota {
		t.Errorf("%+v", r)
	}
}

func TestAHugeLimitBlocksPublishersButNotReclaiming(t *testing.T) {
	d := newDisk(5000 * mib)
	d.SetFloor(func(int64) int64 { return 1 << 60 })
	if r := d.Read(); !r.Full() || r.Critical() || r.Available(Reclaiming) < 4000*mib {
		t.Errorf("%+v", r)
	}
}
