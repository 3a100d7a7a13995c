package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/message"
)

// tailKey identifies a publish of the tail by its entry and its number among the entry's publishes.
type tailKey struct {
	group, index uint64
	number       int
}

// tailOutcome is what became of a publish of the tail. Answers are api.Yes, api.No or api.Unknown.
type tailOutcome struct {
	vhost     string
	loc       message.Loc
	copies    []queued
	surviving string           // whether the surviving cluster has or had the message
	repeats   bool             // an earlier publish of the tail has the same dedup id or sequence
	identity  *api.LostPublish // nil if no other cluster can recognise the publish
}

// queued is a publish's message in one queue of the former source.
type queued struct {
	Queue    string `json:"queue"`
	Consumed string `json:"consumed"`
}

// missing reports whether nothing shows that a copy was consumed or exists elsewhere.
func (f *tailOutcome) missing(c queued) bool {
	return c.Consumed != api.Yes && f.surviving != api.Yes && !f.repeats
}

// consumed returns the answer for all copies together: yes only if every copy was consumed.
func (f *tailOutcome) consumed() string {
	for _, answer := range []string{api.No, api.Unknown} {
		if slices.ContainsFunc(f.copies, func(c queued) bool { return c.Consumed == answer }) {
			return answer
		}
	}
	return api.Yes
}

// askSurvivor asks the promoted cluster which of the publishes it has taken too.
func (c *client) askSurvivor(outcomes map[tailKey]*tailOutcome) error {
	var open []*tailOutcome
	for _, f := range outcomes {
		if f.identity != nil {
			open = append(open, f)
		}
	}
	for chunk := range slices.Chunk(open, api.LostPublishesMax) {
		list := make([]*api.LostPublish, len(chunk))
		for i, f := range chunk {
			list[i] = f.identity
		}
		b, err := c.do(http.MethodPost, "/api/link/publishes", list)
		if err != nil {
			return err
		}
		var answers []string
		if err := json.Unmarshal(b, &answers); err != nil || len(answers) != len(chunk) {
			return fmt.Errorf("unexpected response from %s", c.url)
		}
		for i, f := range chunk {
			f.surviving = answers[i]
		}
	}
	return nil
}
