package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// republication is a run of "messages find --republish". It goes through the pages of the search.
type republication struct {
	*finder
	api.Republished // the sum of all requests
	c               *client
	gaps            []string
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
	fmt.Fprintf(r.c.out, "These are the first %d of %s.\n", timeline.MessagesDefault, r.amount(found))
	summary := *found
	summary.Next = ""
	printCoverage(r.c.out, &summary)
}

// amount describes how many messages are to be republished, given the first page.
func (r *republication) amount(first *api.MessageHistory) string {
	if first.Next != "" && r.republishesAll() {
		return "more than " + console.Counted(len(first.Messages), "message")
	}
	return console.Counted(len(first.Messages), "message")
}

// run republishes the messages of a search. It returns an error unless all are back.
func (r *republication) run(page *api.MessageHistory) (err error) {
	if len(page.Messages) == 0 {
		return errors.New("nothing was republished, because the search has found no message")
	}
	if err := r.confirm(page); err != nil {
		return err
	}
	first := page
	r.Until = page.Until // later pages must not reach the copies
	for {
		r.gaps = append(r.gaps, page.Gaps...)
		if r.After, err = r.send(page); err != nil {
			return fmt.Errorf("%w; %s", err, r.continuation())
		}
		if r.After == "" || !r.republishesAll() {
			return r.verdict(first)
		}
		if page, err = r.search(r.c, page.Vhost); err != nil {
			return fmt.Errorf("%w; %s", err, r.continuation())
		}
	}
}

func (r *republication) confirm(first *api.MessageHistory) error {
	if r.yes {
		return nil
	}
	to := "their exchanges, and so to every queue that is bound now"
	if r.toQueue != "" {
		to = "queue " + console.Cell(r.toQueue)
	}
	if !r.c.agrees(r.cmd.InOrStdin(), fmt.Sprintf("Publish %s again to %s?", r.amount(first), to)) {
		return errors.New("nothing was republished: answer y, or add --yes")
	}
	return nil
}

// send republishes a page. It returns the message after which to continue, or "" at the end.
func (r *republication) send(page *api.MessageHistory) (after string, err error) {
	x := api.Republish{ToQueue: r.toQueue, SkipMissing: true, SkipRepeated: !r.again}
	after = page.Next
	for i := range page.Messages {
		ref := page.Messages[i].Ref
		if r.backedUp.LeftOut[ref] && i > 0 {
			after = page.Messages[i-1].Ref
			break
		}
		switch record := r.backedUp.Records[ref]; {
		case record != nil:
			x.Records = append(x.Records, record)
			x.Former = append(x.Former, r.backedUp.Former[ref])
			x.Refs = append(x.Refs, ref)
		case r.backedUp.Records != nil:
			r.Count++
			r.Missing++
		default:
			x.Refs = append(x.Refs, ref)
		}
	}
	before := r.Count
	total := fmt.Sprint(before + len(x.Refs))
	if after != "" && r.republishesAll() {
		total = "more than " + total
	}
	err = r.c.Republish(page.Vhost, x, &r.Republished, func() string { return fmt.Sprintf("republishing: %d of %s done", r.Count, total) })
	switch {
	case err == nil:
		return after, nil
	case r.Count > before:
		return x.Refs[min(r.Count-before, len(x.Refs))-1], err
	}
	return r.After, err
}

func (r *republication) continuation() string {
	if !r.again || r.After == "" {
		return "run the command again to continue"
	}
	return fmt.Sprintf("continue with --after %s --until %s", r.After, console.Time(r.Until))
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
	if r.After != "" {
		reasons = append(reasons, fmt.Sprintf("more messages match: leave out --limit, or continue with --after %s --until %s",
			r.After, console.Time(r.Until)))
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
	if r.Missing > 0 {
		fmt.Fprintf(r.c.out, "Skipped %s whose content is gone.\n", console.Counted(r.Missing, "message"))
	}
}
