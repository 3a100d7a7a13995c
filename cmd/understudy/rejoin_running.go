package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication/log"
)

// rejoinPoll is the interval between queries of a rejoin's progress.
const rejoinPoll = 250 * time.Millisecond

// rejoinRunning asks the new primary to make its former primary a standby, and waits for it.
func (c *client) rejoinRunning(ctx context.Context) error {
	if _, err := c.do(http.MethodPost, "/api/link/rejoin", nil); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	var shown api.Rejoin
	for blocked := 0; ; {
		var r api.Rejoin
		if err := c.fetch("/api/link/rejoin", &r); err != nil {
			return fmt.Errorf("%w; the rejoin continues: run this command again to see its progress", err)
		}
		switch {
		case r.State == api.RejoinDone && c.json:
			return json.NewEncoder(c.out).Encode(r)
		case r.State == api.RejoinDone:
			if r.Reason != "" {
				fmt.Fprintln(c.progress, r.Reason)
			}
			_, err := fmt.Fprintf(c.out, "the former primary is now standby %s\n", r.Standby)
			return err
		case r.State == api.RejoinBlocked:
			if blocked++; blocked > int(3*time.Second/rejoinPoll) { // the state may predate a repair
				return fmt.Errorf("the rejoin is blocked, and continues by itself once this is fixed: %s", r.Reason)
			}
		case r.Reason != shown.Reason && r.Reason != "":
			fmt.Fprintln(c.progress, r.Reason)
			shown = r
		}
		select {
		case <-time.After(rejoinPoll):
		case <-ctx.Done():
			return errors.New("interrupted: the rejoin continues; run this command again to see its progress")
		}
	}
}

// exportLostTail implements rejoin.Export, in the format of lost-tail.
func exportLostTail(former *datadir.Dir, cuts map[uint64]uint64, to io.Writer, advanced func()) (examined []uint64, err error) {
	t, err := newTail(former, cuts)
	if err != nil {
		return nil, err
	}
	t.advanced = advanced
	publishes := false
	err = t.each(t.cuts, func(r *log.Record) error {
		return eachCommand(r, func(_ int64, _ uint64, cmd entry.Command) error {
			publishes = publishes || publishOf(cmd) != nil
			return nil
		})
	})
	if err != nil || !publishes {
		return t.examined(), err
	}
	outcomes, _ := t.outcomes() // without them every message is exported as missing
	out := json.NewEncoder(to)
	return t.examined(), t.each(t.cuts, func(r *log.Record) error { return tellLost(out, r, outcomes) })
}
