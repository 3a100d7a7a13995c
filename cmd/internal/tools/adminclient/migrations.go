package adminclient

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
)

// staleFor is how long a node may still report the failure of a migration's previous definition.
const staleFor = 3 * time.Second

// queryBytesMax keeps a URL within the limits of proxies.
const queryBytesMax = 4096

// Migrations returns the migrations of the given vhosts, or all of them.
func (c *Client) Migrations(vhosts []string) (rows []api.Migration, err error) {
	path := "/api/migrations"
	if query := (url.Values{"vhost": vhosts}).Encode(); query != "" && len(query) <= queryBytesMax {
		path += "?" + query // the other vhosts may be unavailable
	}
	err = c.Fetch(path, &rows)
	return slices.DeleteFunc(rows, func(m api.Migration) bool { return len(vhosts) > 0 && !slices.Contains(vhosts, m.Vhost) }), err
}

func (c *Client) setMigration(vhost string, x api.NewMigration) error {
	return c.Put("/api/migrations/"+url.PathEscape(vhost), x)
}

// awaitMigrations polls migrations until pending returns "" for each that exists, or an error.
func (c *Client) awaitMigrations(vhosts []string, pending func(api.Migration) (string, error)) (rows []api.Migration, err error) {
	err = c.Await(func() (string, error) {
		if rows, err = c.Migrations(vhosts); err != nil {
			return "", err
		}
		for _, m := range rows {
			if activity, err := pending(m); activity != "" || err != nil {
				return fmt.Sprintf("vhost '%s': %s", m.Vhost, activity), err
			}
		}
		return "", nil
	})
	return rows, err
}

// StartMigrations starts or redefines the migrations of vhosts, and waits until they run.
func (c *Client) StartMigrations(vhosts []string, x api.NewMigration) ([]api.Migration, error) {
	for i, vhost := range vhosts {
		if err := c.setMigration(vhost, x); err != nil {
			if i > 0 {
				err = fmt.Errorf("%w. %d of the %d vhosts have already started: see understudy migrate status", err, i, len(vhosts))
			}
			return nil, err
		}
	}
	begun := time.Now()
	return c.awaitMigrations(vhosts, func(m api.Migration) (string, error) {
		switch {
		case m.State == bridge.Running && m.Checking:
			return "checking " + m.From, nil
		case m.State == bridge.Running:
			return "", nil
		case m.State == bridge.Starting || time.Since(begun) < staleFor:
			return "connecting to " + m.From, nil
		}
		return "", fmt.Errorf("vhost '%s': %s. The cluster keeps trying, until you correct the command or run understudy migrate stop",
			m.Vhost, m.Reason)
	})
}

// SettleMigrations gives migrations the mode finish or return, and waits until the broker that they empty has
// nothing left that can be moved.
func (c *Client) SettleMigrations(vhosts []string, mode string) ([]api.Migration, error) {
	for _, vhost := range vhosts {
		if err := c.setMigration(vhost, api.NewMigration{Mode: mode}); err != nil {
			return nil, err
		}
	}
	changed := errors.New("another command has stopped or changed the migration, so messages may be left: see understudy migrate status")
	rows, err := c.awaitMigrations(vhosts, func(m api.Migration) (string, error) {
		switch {
		case m.Mode != mode:
			return "", changed
		case m.State != bridge.Running:
			return cmp.Or(m.Reason, m.State), nil
		case len(m.Remaining) > 0:
			return fmt.Sprintf("%s (1 of %d reasons to wait)", m.Remaining[0], len(m.Remaining)), nil
		case !m.Settled:
			return "nothing is left to move; waiting a minute to see that it stays so", nil
		}
		return "", nil
	})
	if err == nil && len(rows) != len(vhosts) {
		return nil, changed
	}
	return rows, err
}

// EndMigration gives a vhost's migration the mode stop or tried, and waits until it forwards nothing more.
// It reports whether a trial's copies are left.
func (c *Client) EndMigration(vhost, mode string) (copies bool, err error) {
	if err := c.setMigration(vhost, api.NewMigration{Mode: mode}); err != nil {
		return false, err
	}
	rows, err := c.awaitMigrations([]string{vhost}, func(m api.Migration) (string, error) {
		switch {
		case m.Mode != mode:
			return "", fmt.Errorf("another command has given the migration of vhost '%s' the mode %s", vhost, m.Mode)
		case m.State == bridge.Running:
			return "", nil
		}
		return "settling the messages in flight", nil
	})
	return len(rows) > 0, err
}

// PurgeTrial purges the queues of a vhost whose trial has ended. It reports whether messages are left.
func (c *Client) PurgeTrial(vhost string) (copies bool, err error) {
	var queues []api.QueueBasics
	path := "/api/queues/" + url.PathEscape(vhost)
	if err := c.Fetch(path+"?disable_stats=true", &queues); err != nil {
		return true, err
	}
	for _, q := range queues {
		if q.Exclusive || q.Type == "stream" {
			continue
		}
		if err := c.Delete(path + "/" + url.PathEscape(q.Name) + "/contents"); err != nil {
			return true, err
		}
	}
	begun := time.Now()
	rows, err := c.awaitMigrations([]string{vhost}, func(api.Migration) (string, error) {
		if time.Since(begun) > bridge.SettleTimeout {
			return "", nil
		}
		return "checking that no copy is left", nil
	})
	return len(rows) > 0, err
}
