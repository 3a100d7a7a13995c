package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/salvage"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/scrub"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// askInterval is the time between the questions of a node that cannot start.
	askInterval = 250 * time.Millisecond
	// quietWait is the time in which running members usually call. The wait is logged after it.
	quietWait = 3 * time.Second
	// The time after which such a node tries its files again doubles from the first value to the second.
	retryFirst, retryLast = 10 * time.Second, 5 * time.Minute
)

// lostEnd ends a start whose log has lost its end, until the other voters of these groups have answered.
type lostEnd struct{ groups []uint64 }

func (lostEnd) Error() string { return "the log's end may have had confirmed messages" }

// Start starts a node, which becomes ready later. If its data is damaged beyond repair, it waits until the files are
// intact again, or other nodes have answered that they have the data. Its errors name the cause and the remedy.
func Start(ctx context.Context, o Options) (*Node, error) {
	d := damagedStart{o: o, retry: retryFirst}
	for {
		var n *Node
		var err error
		if d.o.sites, err = askSites(ctx, d.o); err == nil {
			n, err = startOnce(ctx, d.o)
		}
		if errors.Is(err, rejoin.ErrRedirected) || (errors.Is(err, errRoleLost) && task.Sleep(ctx, surveyPause)) {
			o.Logger.Warn("the node starts again", "reason", err)
			continue
		}
		if !errors.Is(err, damage.ErrUnusable) && !errors.As(err, new(lostEnd)) {
			return n, d.explain(err)
		}
		if refusal := d.await(ctx, err); refusal != nil {
			return nil, d.explain(fmt.Errorf("%w: %w", err, refusal))
		}
	}
}

// mayLoseEnd implements replication.Options.MayLoseEnd.
func (n *Node) mayLoseEnd(groups []uint64) error {
	if n.scrub != nil && n.o.evidence.Allows(scrub.LogEnd, groups...) != nil { // an offline node follows an operator's command
		return lostEnd{groups}
	}
	return nil
}

// damagedStart is the state of Start between its attempts.
type damagedStart struct {
	o      Options
	retry  time.Duration
	gaveUp bool // the data has been set aside
}

func (d *damagedStart) explain(err error) error {
	if errors.Is(err, damage.ErrNoCopy) {
		return fmt.Errorf("%w. %s", err, d.remedies())
	}
	file, ok := errors.AsType[*os.PathError](err)
	switch {
	case !ok || !strings.HasPrefix(filepath.Dir(file.Path), filepath.Clean(d.o.Config.Data)+"/"):
		return err
	case file.Op == "read" && damage.Classify(err) != damage.Denied:
		return fmt.Errorf("%w. Check the disk and its mount, and start the node again", err)
	}
	return damage.Explain(err)
}

func (d *damagedStart) remedies() string {
	const first = "Put back any missing files. If other nodes have all its data, start this one with an empty data directory. "
	command := "understudy recover --data " + safetext.ShellWord(d.o.Config.Data)
	if intact := d.o.evidence.IntactNode(); intact != 0 { // a recovery here could lose messages that the other node has
		return fmt.Sprintf("%sIf the quorum is permanently lost, recover the node that keeps the most. Node %d reports no damage; "+
			"compare it with this one: %s --dry-run", first, intact, command)
	}
	return first + "Otherwise restore a backup, or keep everything that is intact: " + command + " --force-new-cluster"
}

// await returns nil when the next attempt is due.
func (d *damagedStart) await(ctx context.Context, cause error) (err error) {
	if d.gaveUp {
		return errors.New("the node's new files are damaged too: check the disk")
	}
	dir, err := datadir.Open(d.o.FS, d.o.Config.Data, d.o.program())
	if err != nil {
		return err
	}
	n := newNode(d.o, dir)
	n.plan = startup.Decide(n.cfg.Start(), identityOf(dir), startup.Answers{}) // for the address of the peer port
	if err := n.take(ctx, []step{n.takePeerSecret}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.close(ctx)) }()
	if errors.Is(cause, damage.ErrUnusable) {
		if err := scrub.IsReplicated(dir); err != nil {
			return err
		}
	}
	port, err := peerPort(n)
	if err != nil {
		return err
	}
	others, err := scrub.Inquire(dir, port)
	if err != nil {
		return explainPeerPort(err)
	}
	n.onClose(others.Close)
	return d.poll(ctx, dir, others, cause)
}

// poll asks the other nodes until they allow a remedy, or the files are to be tried again.
func (d *damagedStart) poll(ctx context.Context, dir *datadir.Dir, others *scrub.Inquirer, cause error) error {
	admin := &waitingPort{o: &d.o}
	defer admin.close()
	allows := func(e scrub.Evidence) error { return e.Allows(scrub.Replica, dir.Groups()...) }
	end, onlyEnd := errors.AsType[lostEnd](cause)
	if onlyEnd {
		allows = func(e scrub.Evidence) error { return e.Allows(scrub.LogEnd, end.groups...) }
	}
	// The data is given up only if the start has failed again after the answers. The files may have returned meanwhile.
	failedAgain := allows(d.o.evidence) == nil
	if failedAgain {
		d.retry = retryFirst
	}
	var logged string
	for began := time.Now(); time.Since(began) < d.retry; {
		d.o.evidence = others.Ask(ctx)
		obstacle := allows(d.o.evidence)
		switch {
		case obstacle == nil && (onlyEnd || !failedAgain):
			return nil
		case obstacle == nil:
			d.gaveUp = true
			return scrub.GiveUp(dir, d.o.evidence, d.o.Logger, cause)
		}
		reason := d.reasonToWait(cause, obstacle)
		admin.explain(reason)
		if time.Since(began) >= quietWait && reason != logged {
			logged = reason
			d.o.Logger.Error("the node waits with damaged data", "reason", reason)
		}
		if !task.Sleep(ctx, askInterval) {
			return fmt.Errorf("%w: %w", obstacle, damage.ErrNoCopy)
		}
	}
	d.retry = min(2*d.retry, retryLast)
	if !onlyEnd {
		d.giveUpGroups(ctx, dir, others)
	}
	return nil
}

func (d *damagedStart) reasonToWait(cause, obstacle error) string {
	if d.o.evidence.OnlyAnotherClusterCalls() {
		return fmt.Sprintf("the node cannot start: %v. The other nodes now belong to another cluster, as after this site's rejoin. "+
			"Stop this node. Put back any missing files, or else start it with an empty data directory. "+
			"Keep the old directory, which may have unreplicated messages", cause)
	}
	return fmt.Sprintf("the node cannot start: %v. It keeps its data until the other nodes have a complete copy, but %v. "+
		"Start all other nodes, or else stop this one. %s", cause, obstacle, d.remedies())
}

// giveUpGroups empties only the replicas whose state is unreadable, if the other nodes have those. The node's
// other groups may need it for their quorum.
func (d *damagedStart) giveUpGroups(ctx context.Context, dir *datadir.Dir, others *scrub.Inquirer) {
	if !slices.ContainsFunc(dir.Groups()[1:], func(id uint64) bool { return d.o.evidence.AllowsEmptying(id, 0) == nil }) {
		return
	}
	guard := func(group, end uint64) error { return others.Ask(ctx).AllowsEmptying(group, end) }
	emptied, err := salvage.EmptyUnreadable(salvage.Options{Dir: dir, Fatal: d.o.Fatal, Level: d.o.program().Level}, guard)
	if err != nil {
		d.o.Logger.Warn("cannot start with only the intact replicas", "error", err)
	} else if emptied != nil {
		d.o.Logger.Error("this node sets its damaged replicas aside, and copies them from the other nodes", "groups", emptied)
	}
}
