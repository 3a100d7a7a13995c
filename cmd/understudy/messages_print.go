package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// printHistory prints the timelines of the found messages, and how far the search went.
func printHistory(out io.Writer, h *api.MessageHistory) {
	for i := range h.Messages {
		printTimeline(out, h.Vhost, &h.Messages[i])
	}
	printCoverage(out, h)
}

// printCoverage prints which time a search has covered, and why no more.
func printCoverage(out io.Writer, h *api.MessageHistory) {
	searched := "Searched " + console.Time(h.From) + " to " + console.Time(h.Until)
	switch {
	case h.Complete && len(h.Messages) == 0:
		fmt.Fprintf(out, "Not found in vhost %s: %s. %s completely.\n", console.Cell(h.Vhost), console.Cell(h.Conditions), searched)
	case h.Complete:
		fmt.Fprintln(out, searched+" completely.")
	case len(h.Gaps) > 0:
		fmt.Fprintf(out, "%s with gaps, and found %s in the rest:\n", searched, console.Counted(len(h.Messages), "message"))
	}
	for _, gap := range h.Gaps {
		fmt.Fprintln(out, "  "+console.Cell(gap))
	}
	if h.LimitedBy != "" {
		fmt.Fprintf(out, "The history reaches no further back than %s. %s\n", console.Time(h.From), console.Cell(h.Remedy))
	}
	if h.Hint != "" {
		fmt.Fprintln(out, console.Cell(h.Hint))
	}
	if h.Next != "" {
		fmt.Fprintf(out, "Stopped after %s, and more match. Raise --limit, or continue with --after %s --until %s\n",
			console.Counted(len(h.Messages), "message"), h.Next, console.Time(h.Until))
	}
	if h.Restricted {
		fmt.Fprintln(out, "Only the queues that you may read were searched. An administrator also sees messages that reached no queue.")
	}
}

func printTimeline(out io.Writer, vhost string, m *api.FoundMessage) {
	line := func(label, text string) { fmt.Fprintf(out, "  %-24s  %s\n", label, console.Cell(text)) }
	fmt.Fprintf(out, "%s in vhost %s, %s\n",
		console.Cell(cmp.Or(m.ID, "message "+m.Ref)), console.Cell(vhost), console.Bytes(int64(m.Bytes)))
	for _, e := range m.Events {
		line(console.Time(e.Time), eventText(e))
	}
	for _, e := range m.Now {
		line("now", eventText(e))
		if e.Handle != "" {
			line("", "to act on this copy: --handle "+e.Handle)
		}
	}
	for _, note := range m.Notes {
		line("note", note)
	}
	if m.Message != nil {
		properties, _ := json.Marshal(m.Message.Properties) // they are JSON values
		line("properties", string(properties))
		line("body ("+m.Message.PayloadEncoding+")", m.Message.Payload)
	}
	fmt.Fprintln(out)
}

func eventText(e api.MessageEvent) string {
	text := e.Text
	if e.Queue != "" {
		text = e.Queue + ": " + text
	}
	var actor []string
	for _, part := range [][2]string{
		{"consumer ", e.Consumer},
		{"user ", e.User},
		{"client ", e.Client},
		{"session ", e.Session},
		{"", e.Connection},
	} {
		if part[1] != "" {
			actor = append(actor, part[0]+part[1])
		}
	}
	if len(actor) > 0 {
		text += " [" + strings.Join(actor, ", ") + "]"
	}
	return text
}
