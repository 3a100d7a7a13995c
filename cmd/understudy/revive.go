package main

import (
	"bufio"
	"cmp"
	"fmt"
	"io"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// recoveryPoint returns a sentence that states the time up to which a copy is complete, in Unix ms.
// completeUntil is nil if that is not known.
func recoveryPoint(completeUntil *int64) string {
	if completeUntil == nil {
		return "The time up to which the data is complete is not known."
	}
	return "Everything that was confirmed before " + console.Time(*completeUntil) + " is kept; later messages may be missing."
}

// revivalLoss states what is lost if a fenced cluster serves again in place of the cluster givesUp,
// which may be "".
func revivalLoss(givesUp string) string {
	return "Everything that happened at the other site, cluster " + cmp.Or(givesUp, "unknown") +
		", is lost: its messages are missing, and messages that were consumed there are delivered again."
}

// confirmForcedPromotion states what a forced promotion loses, and makes the operator confirm it.
func (c *client) confirmForcedPromotion(in io.Reader, named string) error {
	var p api.LinkPlan
	if err := c.Fetch("/api/link/plan", &p); err != nil {
		return err
	}
	if p.Fenced {
		return c.confirmRevival(in, named, &p)
	}
	if p.Role == api.RoleStandby {
		fmt.Fprintln(c.Progress, recoveryPoint(p.CompleteUntil))
		c.stateRisk(p.Failover == nil, "loses the confirmed messages that this standby lacks. A primary that still runs may confirm too")
	}
	return c.confirmForce(in, named)
}

// confirmRevival returns an error unless the operator names the cluster that a revival gives up, in a
// flag or at a prompt.
func (c *client) confirmRevival(in io.Reader, named string, p *api.LinkPlan) error {
	fmt.Fprintf(c.Progress, "This former primary serves no clients, and --force makes it serve again.\n%s\n%s\n"+
		"If the other site is running, both sites may confirm messages (split brain).\n",
		c.named(revivalLoss(p.GivesUp)), recoveryPoint(p.CompleteUntil))
	if p.GivesUp == "" {
		return nil
	}
	if named == "" && isTerminal(in) {
		fmt.Fprint(c.Progress, "Type the other site's name or ID to continue: ")
		named, _ = bufio.NewReader(in).ReadString('\n') // the end of input is a wrong ID
	}
	if !c.namesCluster(named, p.GivesUp) {
		return fmt.Errorf("nothing was changed. To continue: understudy standby promote --force --other-site %s",
			safetext.ShellWord(c.site(p.GivesUp)))
	}
	return nil
}

func (c *client) printRevival(p api.Promotion) error {
	_, err := fmt.Fprintf(c.out, "site %s is the primary again\n%s\n"+
		"It has no standby now. If the setting sites lists the other site, start that with empty data directories. "+
		"Otherwise run understudy standby unpair, and set up a standby as in docs/by-hand.md.\n",
		c.site(p.Cluster), recoveryPoint(p.CompleteUntil))
	return err
}
