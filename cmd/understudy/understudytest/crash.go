package understudytest

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/tools/localpair"
)

// launcher runs nodes in this process. To crash, a node loses its network, and then stops unseen.
func launcher(t testing.TB) localpair.Launcher {
	return func(alive context.Context, flags []string, ended func()) error {
		set := pflag.NewFlagSet("", pflag.ContinueOnError)
		config.Flags(set)
		if err := set.Parse(flags); err != nil {
			return err
		}
		settings, err := config.Load(set, "", nil)
		if err != nil {
			return err
		}
		fail := func(err error) {
			if alive.Err() == nil {
				t.Errorf("understudytest: broker %d of site %s has failed: %v", settings.NodeID, settings.SiteName, err)
			}
		}
		go func() {
			defer ended()
			fail(runNode(alive, node.Options{
				Config:    settings.Config,
				Version:   "understudytest",
				Logger:    slog.New(slog.DiscardHandler), // the faults cause errors
				Network:   localpair.NetworkUntil(alive),
				Fatal:     fail,
				QuickHash: true,
			}))
		}()
		return nil
	}
}

// runNode runs a node until alive ends or an error occurs. It restarts the node for a rejoin.
func runNode(alive context.Context, o node.Options) error {
	for {
		n, err := node.Start(alive, o)
		if err != nil {
			return err
		}
		select {
		case <-alive.Done():
		case <-n.Rejoining():
		}
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		err = errors.Join(n.Stop(ctx), alive.Err())
		cancel()
		if err != nil {
			return err
		}
	}
}
