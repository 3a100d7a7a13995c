package migrate

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
)

func running(version, queues string) answers {
	return with(answers{"/api/overview": `{"rabbitmq_version":"` + version + `"}`, "/api/queues": "[" + queues + "]"})
}

func TestTheOlderRulesDependOnTheVersionAndTheQueues(t *testing.T) {
	const (
		classic   = `{"name":"c","vhost":"/","type":"classic","arguments":{},"effective_policy_definition":[]}`
		quorum    = `{"name":"q","vhost":"/","type":"quorum"}`
		limited   = `{"name":"q","vhost":"/","type":"quorum","arguments":{"x-delivery-limit":-1},"effective_policy_definition":{"delivery-limit":3}}`
		unlimited = `{"name":"q","vhost":"/","type":"quorum","effective_policy_definition":{"delivery-limit":-1}}`
		size      = "max-message-bytes:128MiB "
		nack      = "quorum-nack-counts:true "
		noLimit   = "quorum-delivery-limit:-1 "
		back      = "quorum-requeue-to-back:true "
	)
	for _, c := range []struct{ version, queues, settings, says string }{
		{"3.8.14", classic, "consumer-timeout-seconds:0 " + size, "no timeout"},
		{"3.8.15", classic, size, "128 MiB"},
		{"3.9.29", quorum, size + noLimit + nack, "never expire"},
		{"3.10.0", quorum, size + noLimit + nack + back, "priorities are ignored"},
		{"3.13.7", limited, size + nack, "1 queue of the type quorum ('q' in vhost '/'): in RabbitMQ 3.13, a nack counts"},
		{"4.2.5", `{"name":"c","arguments":{"x-dead-letter-exchange":""}}`, "", "x-death"},
		{"4.4.9", "", "", "[]"},
		{"4.5.0", "", "", "newer than this check"},
		{"tanzu", "", "", "cannot be read"},
		{"", quorum, size + noLimit + nack + back, "no default delivery limit"},
		{"4.0.0+beta.1", quorum, nack, "two priorities"},
		{"4.2.5", unlimited, nack + back, "sets quorum-requeue-to-back to true"},
		{"4.2.5", classic, "", "[]"},
		{"4.3.0", quorum, "quorum-timeout-releases:true", "leaves its channel or link open"},
		{"4.10.0", classic, "", "raise consumer-timeout-seconds"},
	} {
		r := check(t, running(c.version, c.queues))
		if got := fmt.Sprint(r.OlderRules); got != "map["+strings.TrimSpace(c.settings)+"]" || len(r.InTheWay) > 0 {
			t.Errorf("%+v: the settings are %s, and the blockers %v", c, got, r.InTheWay)
		}
		if !strings.Contains(fmt.Sprint(r.Differs), c.says) {
			t.Errorf("%+v: the differences are %v", c, r.Differs)
		}
	}
}

func TestRabbitMQsOwnSettingsWinOverTheDefaultsOfItsVersion(t *testing.T) {
	r, err := Check(running("3.13.7", `{"name":"c"}`).get, management.DefinitionRules(), translated(t, "max_message_size = 1000"))
	if err != nil || len(r.OlderRules)+len(r.Differs) > 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestHashingByAHeaderDiffersBeforeRabbitMQ313(t *testing.T) {
	for version, want := range map[string]int{"3.12.14": 1, "3.13.0": 0} {
		a := running(version, "")
		a["/api/definitions"] = `{"exchanges":[{"vhost":"/","name":"x","type":"x-consistent-hash","arguments":{"hash-header":"h"}}]}`
		if r := check(t, a); len(r.Differs) != want {
			t.Errorf("%s: %v", version, r.Differs)
		}
	}
}

func TestTheManualNamesEachSettingThatRestoresARule(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/differences.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range rules {
		if text := "`" + x.setting + ": " + x.value + "`"; x.setting != "" && !strings.Contains(string(page), text) {
			t.Errorf("docs/differences.md lacks %s", text)
		}
	}
}

func TestAShardedExchangeInUseIsABlocker(t *testing.T) {
	definitions := func(pattern string) string {
		return `{"exchanges":[{"vhost":"/","name":"images","type":"x-modulus-hash"}],
			"policies":[{"vhost":"/","name":"p","pattern":"` + pattern + `","apply-to":"all","definition":{"shards-per-node":2}}]}`
	}
	for want, a := range map[string]answers{
		"1 exchange with a sharding policy ('images'": {"/api/definitions": definitions("^images$")},
		"1 queue of a sharded exchange":               {"/api/queues": `[{"name":"sharding: amq.direct - rabbit@a - 0","vhost":"/"}]`},
		"[]":                                          {"/api/definitions": definitions("^other$")},
	} {
		a["/api/nodes"] = `[{"enabled_plugins":["rabbitmq_sharding"]}]`
		if r := check(t, with(a)); !strings.Contains(fmt.Sprint(r.InTheWay), want) {
			t.Errorf("the blockers are %v, want %q", r.InTheWay, want)
		}
	}
}

func TestAnImportBringsTheRulesOfTheVersionWhateverItsQueues(t *testing.T) {
	const kept = `[{"name":"cluster-rules","value":{"quorum-nack-counts":"false"}}]`
	for _, c := range []struct{ version, file, stored, want string }{
		{"3.13.7", `{}`, `[]`, `"quorum-delivery-limit":"-1","quorum-nack-counts":"true","quorum-requeue-to-back":"true"}`},
		{"3.13.7", `{}`, kept, `"quorum-delivery-limit":"-1","quorum-requeue-to-back":"true"}`},
		{
			"4.3.0", `{"global_parameters":[{"name":"a","value":1}]}`, kept,
			`1},{"name":"cluster-rules","value":{"quorum-timeout-releases":"true"}`,
		},
		{"4.2.5", `{"product_name":"Understudy"}`, `[]`, `{"product_name":"Understudy"}`},
	} {
		text, _, err := WithRules(answers{"/api/global-parameters": c.stored}.get, running(c.version, "").get, []byte(c.file))
		if err != nil || !strings.Contains(string(text), c.want) {
			t.Errorf("%+v: %s, %v", c, text, err)
		}
	}
}

func TestTheCheckNamesTheSwitchesThatItCannotSee(t *testing.T) {
	for conf, named := range map[string]bool{"": true, "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration = true": false} {
		r, err := Check(running("3.13.7", "").get, management.DefinitionRules(), translated(t, conf))
		if err != nil || strings.Contains(fmt.Sprint(r.Switches), "Amazon MQ") != named {
			t.Errorf("%q: %v, %v", conf, r.Switches, err)
		}
	}
}
