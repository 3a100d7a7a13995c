//go:build interop

package compatibility

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

// check runs this version's "upgrade check", and returns its exit code and the rows that apply.
func (r *run) check() (code int, applying []string) {
	text, code := r.command(harness.Binary(r), "upgrade", "check", "--json")
	var report struct {
		Rows []struct {
			ID, Verdict string
			Objects     []string
		}
	}
	r.must(json.Unmarshal([]byte(text), &report))
	for _, row := range report.Rows {
		if row.Verdict == "applies" {
			applying = append(applying, fmt.Sprint(row.ID, row.Objects))
		}
	}
	return code, applying
}

func TestTheCheckFindsTheRowsThatApplyToEachRelease(t *testing.T) {
	rows := [][]string{ // by the position of the last release that they concern
		{"arguments-by-type[queue 'limited' in vhost '/']"},
		{"routes-to-announcements[queue 'forger' in vhost '/']"},
		{
			"deduplication[queue 'twins' in vhost '/']", "report-queues[queue 'firehose' in vhost '/']",
			"forwarded-reports[queue 'firehose' in vhost '/']", "routes-to-reports[queue 'twins' in vhost '/']",
		},
		{"hashing[exchange 'hash' in vhost '/']"},
		{},
		{},
	}
	for position, release := range upgrade.Releases(t) {
		t.Run(release.Version, func(t *testing.T) {
			r := startRelease(t, position, release.Binary(t))
			if code, applying := r.check(); code != 0 || applying != nil {
				t.Errorf("an empty cluster: exit code %d, and %q", code, applying)
			}
			r.declareForCheck()
			want := slices.Concat(rows[position:]...)
			wantCode, parts := 0, []string{release.Version + ", feature"}
			if len(want) > 0 {
				wantCode = 3
			}
			if position < withSidecar {
				parts = append(parts, "undecided: stop-time")
			}
			if position < withGroups {
				parts = append(parts, "applies: hashing", "exchange 'hash'", "undecided: haproxy")
			}
			if code, applying := r.check(); code != wantCode || !slices.Equal(applying, want) {
				t.Errorf("exit code %d, and %q, want %q", code, applying, want)
			}
			text, _ := r.command(harness.Binary(t), "upgrade", "check")
			for _, part := range parts {
				if !strings.Contains(text, part) {
					t.Errorf("%q is missing from:\n%s", part, text)
				}
			}
			if _, code := r.command(harness.Binary(t), "upgrade", "check", "--user", "guest:wrong"); code != 1 {
				t.Errorf("a wrong password: exit code %d", code)
			}
			r.must(r.node.Replace(t.Context(), harness.Binary(t)))
			if _, applying := r.check(); !slices.Equal(applying, want) {
				t.Errorf("before finalizing: %q, want %q", applying, want)
			}
			r.finalize()
			r.awaitLevel(r.level().Reads)
			if code, applying := r.check(); code != 0 || applying != nil {
				t.Errorf("after finalizing: exit code %d, and %q", code, applying)
			}
		})
	}
}

// declareForCheck declares objects that concern the rows, as far as the release accepts them.
func (r *run) declareForCheck() {
	c := r.client("guest", "/")
	defer c.close()
	c.queue("limited", amqp.Table{"x-delivery-limit": 3}).result()
	c.queue("forger", amqp.Table{"x-dead-letter-exchange": "amq.session"}).result()
	c.queue("twins", amqp.Table{"x-message-deduplication": true, "x-dead-letter-exchange": "amq.rabbitmq.trace"}).result()
	c.queue("firehose", nil).bind("firehose", "#", "amq.rabbitmq.trace", nil).result()
	c.exchange("hash", "x-consistent-hash", nil).bind("firehose", "1", "hash", nil).bind("firehose", "2", "hash", nil).result()
	r.call("PUT", "policies/%2F/p", `{"pattern":"^firehose$","definition":{"dead-letter-exchange":"amq.topic"}}`)
}
