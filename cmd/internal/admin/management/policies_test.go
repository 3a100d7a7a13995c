package management_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestPoliciesAreSetShownAndDeleted(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	send(t, dial(t, n), "work", "x")
	const p, op = "/api/policies/%2F/p", "/api/operator-policies/%2F/p"
	talk(t, n, []exchange{
		{"PUT", p, `{"pattern":"^work","definition":{"max-length":7,"ha-params":[1.5,{"a":true}]},"priority":3,"apply-to":"queues"}`, 201, ""},
		{"GET", p, "", 200, `"vhost":"/","name":"p","pattern":"^work","apply-to":"queues","definition":{"ha-params":[1.5,{"a":true}],"max-length":7},"priority":3`},
		{"PUT", p, `{"vhost":"/","name":"p","pattern":"","definition":{"max-length":9}}`, 204, ""},
		{"GET", "/api/policies", "", 200, `"apply-to":"all","definition":{"max-length":9},"priority":0`},
		{"GET", op, "", 404, "Not Found"},
		{"PUT", op, `{"pattern":"","definition":{"message-ttl":60000}}`, 201, ""},
		{"GET", "/api/operator-policies/%2F", "", 200, `"message-ttl":60000`},
		{"GET", "/api/queues/%2F/work", "", 200, `"policy":"p","operator_policy":"p","effective_policy_definition":{"max-length":9,"message-ttl":60000}`},
		{"GET", "/api/exchanges/%2F/amq.topic", "", 200, `"policy":"p"`},
		{"DELETE", p, "", 204, ""},
		{"DELETE", p, "", 404, "Not Found"},
		{"PUT", p, `{"pattern":"^(?!amq\\.).*","definition":{"max-length":9}}`, 201, ""},
		{"GET", "/api/queues/%2F/work", "", 200, `"policy":"p"`},
		{"GET", "/api/exchanges/%2F/amq.topic", "", 200, `"policy":null`},
		{"DELETE", p, "", 204, ""},
		{"GET", "/api/queues/%2F/work", "", 200, `"policy":null,"operator_policy":"p"`},
		{"GET", "/api/policies/%2F", "", 200, "[]"},
	})
}

func TestTheAuditLogNamesTheAuthorsOfPoliciesAndLimits(t *testing.T) {
	c := settings(t, 1)
	n := start(t, c)
	ready(t, n)
	talk(t, n, []exchange{
		{"PUT", "/api/policies/%2F/p", `{"pattern":"","definition":{"max-length":7}}`, 201, ""},
		{"PUT", "/api/operator-policies/%2F/o", `{"pattern":"","definition":{"max-length":7}}`, 201, ""},
		{"PUT", "/api/policies/%2F/bad", `{"pattern":"(","definition":{"max-length":7}}`, 400, ""},
		{"DELETE", "/api/policies/%2F/p", "", 204, ""},
		{"PUT", "/api/vhost-limits/%2F/max-queues", `{"value":9}`, 204, ""},
	})
	stop(t, n)
	record, err := os.ReadFile(filepath.Join(c.Data, audit.Name))
	if err != nil {
		t.Fatal(err)
	}
	record = regexp.MustCompile(`"peer":"127.0.0.1:\d+"`).ReplaceAll(record, []byte("PEER"))
	for _, want := range []string{
		`"event":"policy_set","by":"guest",PEER,"vhost":"/","text":"p: {\"max-length\":7}, apply-to all, priority 0, pattern "`,
		`"event":"operator_policy_set","by":"guest",PEER,"vhost":"/","text":"o: {\"max-length\":7}, `,
		`"event":"policy_deleted","by":"guest",PEER,"vhost":"/","text":"p"`,
		`"event":"vhost_limit","by":"guest",PEER,"vhost":"/","text":"max-queues: 9"`,
	} {
		if !strings.Contains(string(record), want) {
			t.Errorf("no %s in the record:\n%s", want, record)
		}
	}
	if strings.Contains(string(record), "bad") {
		t.Errorf("what was refused is in the record:\n%s", record)
	}
}

func TestLimitsOfAVhostAreAParameterToo(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	const limits = "/api/parameters/vhost-limits/%2F/limits"
	talk(t, n, []exchange{
		{"PUT", limits, `{"component":"vhost-limits","vhost":"/","name":"limits","value":{"max-queues":9,"max-connections":8}}`, 204, ""},
		{"GET", "/api/vhost-limits/%2F", "", 200, `"value":{"max-connections":8,"max-queues":9}`},
		{"PUT", limits, `{"value":{"max-queues":7}}`, 204, ""},
		{"GET", limits, "", 200, `"value":{"max-queues":7}`},
		{"PUT", limits, `{"value":{"max-loops":7}}`, 400, "max-loops"},
		{"DELETE", limits, "", 204, ""},
		{"GET", limits, "", 404, ""},
	})
}

func TestInvalidPoliciesAreRefusedWithTheReason(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	const p = "/api/policies/%2F/p"
	talk(t, n, []exchange{
		{"PUT", p, `{"pattern":"(","definition":{"max-length":7}}`, 400, "pattern of policy 'p'"},
		{"PUT", p, `{"pattern":"","definition":{"max-length":"7"}}`, 400, "invalid 'max-length'"},
		{"PUT", p, `{"pattern":"","definition":{"max-length":7},"apply-to":"cables"}`, 400, "cannot apply to 'cables'"},
		{"PUT", p, `{"pattern":"","definition":{"max-length":18446744073709551616}}`, 400, "must fit 64 bits"},
		{"PUT", p, `{"pattern":"","definition":{}}`, 400, "at least one key"},
		{"PUT", p, `{"definition":{"max-length":7}}`, 400, "needs a pattern"},
		{"PUT", p, `{"pattern":"","definition":{"max-length":7},"priority":"high"}`, 400, "body"},
		{"PUT", "/api/policies/nowhere/p", `{"pattern":"","definition":{"max-length":7}}`, 404, "Not Found"},
		{"GET", "/api/policies", "", 200, "[]"},
	})
}

func TestVhostLimitsAreSetOneByOneAndCount(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	const limits = "/api/vhost-limits/%2F/"
	talk(t, n, []exchange{
		{"GET", "/api/vhost-limits", "", 200, "[]"},
		{"PUT", limits + "max-queues", `{"value":0}`, 204, ""},
		{"PUT", limits + "max-connections", `{"value":100}`, 204, ""},
		{"GET", "/api/vhost-limits/%2F", "", 200, `[{"vhost":"/","value":{"max-connections":100,"max-queues":0}}]`},
		{"PUT", limits + "max-loops", `{"value":1}`, 400, "unknown limit 'max-loops'"},
		{"PUT", limits + "max-queues", `{}`, 400, "value"},
	})
	ch, err := dial(t, n).Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err == nil || !strings.Contains(err.Error(), "queue limit") {
		t.Errorf("a queue over the limit: %v", err)
	}
	talk(t, n, []exchange{
		{"DELETE", limits + "max-queues", "", 204, ""},
		{"GET", "/api/vhost-limits", "", 200, `[{"vhost":"/","value":{"max-connections":100}}]`},
	})
	send(t, dial(t, n), "q", "x")
}

// The second node is a learner and never leads, so it must forward changes to the leader.
func TestANodeThatDoesNotLeadChangesPoliciesToo(t *testing.T) {
	first := start(t, settings(t, 1))
	ready(t, first)
	c := settings(t, 2)
	c.Join = "http://" + address(first, "http")
	second := start(t, c)
	ready(t, second)
	talk(t, second, []exchange{
		{"PUT", "/api/policies/%2F/p", `{"pattern":"","definition":{"max-length":7}}`, 201, ""},
		{"GET", "/api/policies/%2F/p", "", 200, `"max-length":7`},
	})
	talk(t, first, []exchange{{"GET", "/api/policies/%2F/p", "", 200, `"max-length":7`}})
	stop(t, second)
}

func TestAChangeThatIsNotAppliedSaysSo(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	cmd := &entry.PolicyDelete{Vhost: "/", Name: "p"}
	if err := n.Management().Control(ctx, "/", cmd, func(*management.Cluster) bool { return false }); !errors.As(err,
		new(api.Unavailable)) {
		t.Errorf("answered %v, want unavailable", err)
	}
	cmd.Vhost = "nowhere"
	if err := n.Management().Control(ctx, "nowhere", cmd, func(*management.Cluster) bool { return true }); !errors.As(err,
		new(api.NotFound)) {
		t.Errorf("answered %v for a vhost that is not there, want not found", err)
	}
}
