package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// republication is a run of "messages find --republish". It first goes through all pages of the search,
// and then republishes exactly what it has shown.
type republication struct {
	*finder
	api.Republished // the sum of all requests
	c               *client
	plan            []returning
	notLost         int    // found messages that are not in the plan
	next            string // continues the search after the plan; "" if no further message matches
	gaps            []string
}

// returning is a message with one of its destinations.
type returning struct {
	ref, queue string
	after      string // the value of --after with which a search begins at this message
}

func (x *finder) republishesAll() bool { return x.republish && !x.cmd.Flags().Changed("limit") }

func (r *republication) published() int { return r.Count - r.Missing - r.Repeated }

// show prints the first page of a search, but only its first timelines if no limit was given.
func (r *republication) show(found *api.MessageHistory) {
	if !r.republishesAll() || len(found.Messages) <= timeline.MessagesDefault {
		printHistory(r.c.out, found)
		return
	}
	for i := range timeline.MessagesDefault {
		printTimeline(r.c.out, found.Vhost, &found.Messages[i])
	}
	fmt.Fprintf(r.c.out, "These are the first %d messages.\n", timeline.MessagesDefault)
	summary := *found
	summary.Next = ""
	printCoverage(r.c.out, &summary)
}

// run republishes the messages of a search. It returns an error unless all are back.
func (r *republication) run(first *api.MessageHistory) error {
	if len(first.Messages) == 0 {
		return errors.New("nothing was republished, because the search has found no message")
	}
	if err := r.makePlan(first); err != nil {
		return err
	}
	if len(r.plan) == 0 {
		return errors.Join(errors.New("nothing was republished, because no queue has lost the found messages: "+
			"name the --outcome to undo, or add --to-queue"), r.verdict(first))
	}
	switch question := "Publish " + console.Counted(len(r.plan), "message") + " again: " + r.destinations(); {
	case !r.yes && !r.c.agrees(r.cmd.InOrStdin(), question+"?"):
		return fmt.Errorf("nothing was republished: answer y, or add --yes, to send %s", r.destinations())
	case r.yes && !r.c.json:
		fmt.Fprintln(r.c.out, question+".")
	}
	for run := rand.Text(); r.Count < len(r.plan); {
		if err := r.send(first.Vhost, run); err != nil {
			return fmt.Errorf("%w; %s", err, r.continuation())
		}
	}
	return r.verdict(first)
}

// makePlan lists the messages of all pages with their destinations.
func (r *republication) makePlan(page *api.MessageHistory) (err error) {
	r.Until = page.Until // later pages must not reach what happens meanwhile
	for {
		r.gaps = append(r.gaps, page.Gaps...)
		for i := range page.Messages {
			m := &page.Messages[i]
			queues := m.Destinations
			if r.toQueue != "" {
				queues = []string{r.toQueue}
			} else if len(queues) == 0 {
				r.notLost++
			}
			for _, queue := range queues {
				r.plan = append(r.plan, returning{m.Ref, queue, r.After})
			}
			r.After = m.Ref
		}
		if r.next = page.Next; r.next == "" || !r.republishesAll() {
			return nil
		}
		r.After = r.next
		if page, err = r.search(r.c, page.Vhost); err != nil {
			return err
		}
	}
}

// destinations says how many messages of the plan go to each queue.
func (r *republication) destinations() string {
	counts := map[string]int{}
	for _, x := range r.plan {
		counts[x.queue]++
	}
	var list []string
	for _, queue := range slices.Sorted(maps.Keys(counts)) {
		to := "queue " + console.Cell(queue)
		if queue == "" {
			to = "their exchanges, because they have reached no queue"
		}
		list = append(list, fmt.Sprintf("%d to %s", counts[queue], to))
	}
	return strings.Join(list, "; ")
}

// send republishes the rest of the plan, or as much of it as one search of a backup has read.
func (r *republication) send(vhost, run string) error {
	rest := r.plan[r.Count:]
	x := api.Republish{ToQueue: r.toQueue, Run: run, SkipMissing: true, SkipRepeated: !r.again}
	if r.backedUp.Records != nil {
		if leftOut, listed := r.backedUp.LeftOut[rest[0].ref]; leftOut || !listed {
			r.After = rest[0].after
			if _, err := r.search(r.c, vhost); err != nil {
				return err
			}
		}
		if r.backedUp.Records[rest[0].ref] == nil {
			r.Count++
			r.Missing++
		}
	}
	for _, m := range rest {
		if r.backedUp.Records != nil {
			if r.backedUp.Records[m.ref] == nil {
				break
			}
			x.Records = append(x.Records, r.backedUp.Records[m.ref])
			x.Former = append(x.Former, r.backedUp.Former[m.ref][m.queue])
		}
		x.Refs = append(x.Refs, m.ref)
		if r.toQueue == "" {
			x.Destinations = append(x.Destinations, m.queue)
		}
	}
	activity := func() string { return fmt.Sprintf("republishing: %d of %d done", r.Count, len(r.plan)) }
	return r.c.Republish(vhost, x, &r.Republished, activity)
}

func (r *republication) continuation() string {
	after := r.plan[min(r.Count, len(r.plan)-1)].after
	if !r.again || after == "" {
		return "run the command again to continue"
	}
	return fmt.Sprintf("continue with --after %s --until %s", after, console.Time(r.Until))
}

// verdict returns an error if only a part of the requested messages is back.
func (r *republication) verdict(first *api.MessageHistory) error {
	var reasons []string
	if r.Missing > 0 {
		reasons = append(reasons, strings.TrimSpace(fmt.Sprintf("the history no longer has the content of %s. %s",
			console.Counted(r.Missing, "message"), first.Remedy)))
	}
	if len(r.gaps) > 0 {
		reasons = append(reasons, "the search has a gap: "+r.gaps[0])
	}
	if r.next != "" {
		reasons = append(reasons, fmt.Sprintf("more messages match: leave out --limit, or continue with --after %s --until %s",
			r.next, console.Time(r.Until)))
	}
	if len(reasons) == 0 {
		return nil
	}
	return errors.New("the recovery is incomplete: " + strings.Join(reasons, "; "))
}

func (r *republication) printCounts() {
	if r.Count == 0 {
		return
	}
	fmt.Fprintf(r.c.out, "Republished %s.\n", console.Counted(r.published(), "message"))
	if r.Repeated > 0 {
		fmt.Fprintf(r.c.out, "Skipped %s from earlier runs. --again publishes those too.\n", console.Counted(r.Repeated, "message"))
	}
	if r.notLost > 0 {
		fmt.Fprintf(r.c.out, "Skipped %s that no queue has lost.\n", console.Counted(r.notLost, "message"))
	}
	if r.Missing > 0 {
		fmt.Fprintf(r.c.out, "Skipped %s whose content is gone.\n", console.Counted(r.Missing, "message"))
	}
}
