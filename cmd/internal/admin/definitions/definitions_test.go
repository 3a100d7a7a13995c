package definitions

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// plan checks a file against a cluster that has the vhost "/", with the exchange "x" and the queue
// "q", and the user "guest".
func plan(t *testing.T, text, vhost string) (Plan, Faults) {
	t.Helper()
	return planOf(t, text, vhost, false)
}

func planOf(t *testing.T, text, vhost string, skip bool) (Plan, Faults) {
	t.Helper()
	d, err := Read(vhost, Source{Text: []byte(text)})
	var faults Faults
	if errors.As(err, &faults) {
		return Plan{}, faults
	}
	p, err := Check(d, State{
		HasUser: func(name string) bool { return name == "guest" },
		Vhost: func(name string) (Vhost, bool) {
			return Vhost{Limits: entry.VhostLimit{Vhost: "/", MaxQueues: 3, Connections: -1}}, name == "/"
		},
		Objects: func(string, core.Selection) ([]core.ExchangeInfo, []core.QueueInfo) {
			return []core.ExchangeInfo{{Name: "x", Type: "topic", Durable: true}, {Name: "amq.fanout", Type: "fanout", Durable: true}},
				[]core.QueueInfo{{Name: "q", Durable: true}}
		},
		CheckUser:     func(string, api.NewUser) error { return nil },
		CheckVhost:    func(string, api.NewVhost) error { return nil },
		CheckExchange: func(string) error { return nil },
		CheckGlobal:   func(api.GlobalParameter) error { return nil },
	}, skip)
	errors.As(err, &faults)
	return p, faults
}

func TestExistingObjectsStayAndNewOnesArePlannedInDependencyOrder(t *testing.T) {
	p, faults := plan(t, `{"vhosts":[{"name":"new"}],
		"bindings":[{"vhost":"/","source":"x","destination":"r","destination_type":"queue","routing_key":"k"},
			{"vhost":"/","source":"","destination":"q","destination_type":"queue","routing_key":"q"}],
		"queues":[{"vhost":"/","name":"q","durable":false,"arguments":{"x-max-length":-1}},{"vhost":"/","name":"r","type":"quorum"},{"vhost":"new","name":"amq.gen-1"}],
		"exchanges":[{"vhost":"/","name":"x","type":"fanout"},{"vhost":"/","name":"y","type":"direct"}]}`, "")
	if len(faults) > 0 {
		t.Fatal(faults)
	}
	got := ""
	for _, w := range p.Within {
		for _, cmd := range w.Objects {
			got += w.Vhost + " " + called(cmd) + "\n"
		}
	}
	if want := "/ exchanges: 'y'\n/ queues: 'r'\n/ bindings: 'x' to queue 'r'\nnew queues: 'amq.gen-1'\n"; got != want {
		t.Errorf("planned\n%swant\n%s", got, want)
	}
	r, _ := message.ParseTable(p.Within[0].Objects[1].(*entry.QueueDeclare).Arguments)
	if kind, _ := r.Get("x-queue-type"); kind != "quorum" {
		t.Errorf("r is planned as a queue of type %v, want the type that the file has beside the arguments", kind)
	}
	for _, cmd := range p.Within[1].Objects {
		if q := cmd.(*entry.QueueDeclare); !q.Generated {
			t.Errorf("%s is not taken for a name of the broker's", q.Name)
		}
	}
}

func TestArgumentsThatAnEarlierVersionTookForAnotherTypeAreLeftOut(t *testing.T) {
	p, faults := plan(t, `{"vhosts":[{"name":"new"}],"queues":[{"vhost":"new","name":"c","type":"classic","arguments":{"x-delivery-limit":3,"x-max-length":5}},
		{"vhost":"new","name":"d","type":"quorum","arguments":{"x-delivery-limit":3}}, {"vhost":"new","name":"e","arguments":{"x-delivery-limit":3}}]}`, "")
	if len(faults) > 0 {
		t.Fatal(faults)
	}
	for i, want := range []string{"x-max-length", "x-delivery-limit x-queue-type", ""} {
		arguments, _ := message.ParseTable(p.Within[0].Objects[i].(*entry.QueueDeclare).Arguments)
		var keys []string
		for _, f := range arguments {
			keys = append(keys, f.Key)
		}
		if got := strings.Join(slices.Sorted(slices.Values(keys)), " "); got != want {
			t.Errorf("queue %d has %s, want %s", i, got, want)
		}
	}
}

func TestAVhostsOwnLimitCountsInTheRehearsal(t *testing.T) {
	_, faults := plan(t, `{"queues":[{"vhost":"/","name":"a"},{"vhost":"/","name":"b"},{"vhost":"/","name":"c"}]}`, "")
	if len(faults) != 1 || !strings.Contains(faults[0], "'c'") || !strings.Contains(faults[0], "limit") {
		t.Errorf("%q, want that c is one too many", faults)
	}
}

// place matches the line and column at the start of a validation error.
var place = regexp.MustCompile(`^line \d+(, column \d+)?: `)

func TestAFaultDoesNotHideTheNext(t *testing.T) {
	for _, c := range []struct{ name, text, vhost, want string }{
		{"no JSON", `{`, "", "parsing value: unexpected EOF"},
		{"no object", `[]`, "", "definitions must be a JSON object"},
		{"more", `{}{}`, "", "invalid character after top-level value"},
		{"lists", `{"queues":7,"users":{},"exchanges":[1,{"name":2}]}`, "",
			"queues must be a list|users must be a list|exchanges: the value must be an object|exchanges: name must be a string"},
		{"of a file that can be read in part", `{"users":7,"vhosts":[7],"policies":7,"queues":[7,{"vhost":"/","name":"n","arguments":{"x-max-length":-1}}],
			"permissions":[{"user":"of the file","vhost":"of the file"},{"user":"guest","vhost":"/","write":"("}],
			"bindings":[{"vhost":"/","source":"x","destination":"of the file","destination_type":"queue"}]}`, "",
			"users must be a list|vhosts: the value|policies must be a list|queues: the value|permissions: 'guest'|queues: 'n'"},
		{"and none for what follows", `{"exchanges":[{"vhost":"/","name":"c","type":"cubic"}],"queues":[{"vhost":"/","name":"n","arguments":{"x-max-length":null,"n":1e999}}],
			"bindings":[{"vhost":"/","source":"c","destination":"q","destination_type":"queue"},{"vhost":"/","source":"x","destination":"n","destination_type":"queue"},
				{"vhost":"/","source":"x","destination":"c","destination_type":"exchange"},{"vhost":"/","source":"x","destination":"nowhere","destination_type":"queue"}]}`, "",
			"queues: 'n'|exchanges: 'c'|bindings: 'x' to queue 'nowhere'"},
		{"unknown lists", `{"a":[1],"b":{"c":1},"d":[],"e":{},"f":1,"g":"x"}`, "", "a: unknown section|b: unknown section"},
		{"of one vhost", `{"users":[{"name":"u"}],"permissions":[{"user":"u"}],"metadata":{"a":1},"limits":[1]}`,
			"/", "permissions: this section belongs|users: this section belongs"},
		{"of the cluster", `{"metadata":{"a":1},"limits":[1]}`, "", "metadata: unknown|limits: unknown"},
		{"no vhost", `{"queues":[{"name":"a"}]}`, "", "queues: 'a' names no vhost"},
		{"names",
			`{"queues":[{"vhost":"/","name":"\u001b"}],"bindings":[{"vhost":"/","source":"x","destination":"q","destination_type":"queue","routing_key":"` + strings.Repeat("k", 256) + `"}]}`,
			"", "queues: invalid name|bindings: routing key has 256 bytes"},
		{"what a rehearsal refuses", `{"exchanges":[{"vhost":"/","name":"c","type":"cubic"},{"vhost":"/","name":"d","type":"direct"}],"queues":[{"vhost":"/","name":"n","arguments":{"x-max-length":-1}}]}`, "",
			"exchanges: 'c': |queues: 'n': "},
		{"limits", `{"parameters":[{"component":"vhost-limits","vhost":"/","name":"limits","value":{"max-queues":"x"}},{"component":"vhost-limits","vhost":"no","name":"limits","value":{"max-queues":1}}]}`, "",
			"parameters: limits of vhost '/'|parameters: 'limits': vhost 'no' not found"},
	} {
		_, faults := plan(t, c.text, c.vhost)
		wants := strings.Split(c.want, "|")
		if !slices.EqualFunc(faults, wants, func(fault, want string) bool {
			return strings.HasPrefix(place.ReplaceAllString(fault, ""), want)
		}) {
			t.Errorf("%s: %q, want %q", c.name, faults, wants)
		}
	}
}

func TestUsersAndVhostsOfTheSameFileAreThere(t *testing.T) {
	p, faults := plan(t, `{"users":[{"name":"u"}],"vhosts":[{"name":"v"}],"permissions":[{"user":"u","vhost":"v","configure":"","write":"","read":""},{"user":"guest","vhost":"/"}],
		"topic_permissions":[{"user":"u","vhost":"v","exchange":"amq.topic","write":"","read":""}],"queues":[{"vhost":"v","name":"q"}]}`, "")
	if len(faults) > 0 || len(p.Users) != 1 || len(p.Vhosts) != 1 || len(p.Permissions) != 2 || len(p.TopicPermissions) != 1 {
		t.Errorf("%q, plan %+v", faults, p)
	}
}

// Files that were merged by hand often contain duplicates.
func TestTheLastDuplicateWinsExceptForQueuesAndExchanges(t *testing.T) {
	p, faults := plan(t, `{"users":[{"name":"u","tags":"a"},{"name":"u","tags":"b"}],"policies":[{"vhost":"/","name":"p","pattern":"","definition":{"max-length":1}}],
		"policies":[{"vhost":"/","name":"p","pattern":"","definition":{"max-length":2}}],
		"queues":[{"vhost":"/","name":"a","durable":true}],"queues":[{"vhost":"/","name":"a"},{"vhost":"/","name":"b"}]}`, "")
	if len(faults) > 0 || len(p.Users) != 2 || (*p.Users[1].Tags)[0] != "b" {
		t.Fatalf("%v, users %+v", faults, p.Users)
	}
	w := p.Within[0]
	if len(w.Policies) != 2 || len(w.Objects) != 2 || !w.Objects[0].(*entry.QueueDeclare).Durable {
		t.Errorf("%d policies, objects %v", len(w.Policies), w.Objects)
	}
}

func TestSkippedEntriesAreNamedWithTheirPlaceAndTheRestIsPlanned(t *testing.T) {
	p, err := planOf(t, `{"users":[{"name":"u"},7],
		"permissions":[{"user":"u","vhost":"/"},
			{"user":"x","vhost":"/"}],
		"parameters":[{"component":"teleport","vhost":"/","name":"s","value":{}}],
		"spells":[1],
		"exchanges":[{"vhost":"/","name":"c","type":"cubic"}],
		"queues":[{"vhost":"/","name":"n"}],
		"bindings":[{"vhost":"/","source":"x","destination":"n","destination_type":"queue"},
			{"vhost":"/","source":"c","destination":"n","destination_type":"queue"}]}`, "", true)
	if err != nil {
		t.Fatal(err)
	}
	want := `line 1: users: the value must be an object, not a number
line 5: spells: unknown section
line 3: permissions: user 'x' not found
line 4: parameters: 's' in vhost '/': component teleport not found
line 6: exchanges: 'c': unknown exchange type 'cubic'
line 9: bindings: 'c' to queue 'n': no exchange 'c' in vhost '/'`
	if got := p.LeftOut.Error(); got != want {
		t.Errorf("left out\n%s\nwant\n%s", got, want)
	}
	if len(p.Users) != 1 || len(p.Permissions) != 1 || len(p.Within[0].Objects) != 2 {
		t.Errorf("planned %+v", p)
	}
}

func TestSeveralFilesAreOneAndFaultsNameTheirs(t *testing.T) {
	d, err := Read("", Source{Name: "a.json", Text: []byte(`{"users":[{"name":"u"}]}`)},
		Source{Name: "b.json", Text: []byte("{\"users\":[\n7,{\"name\":\"v\"}]}")})
	if err != nil || len(d.Users) != 2 || len(d.faults) != 1 || !strings.HasPrefix(d.faults[0], "b.json, line 2: users") {
		t.Errorf("%+v, %v", d, err)
	}
	if again, err := Read("", Source{Text: d.Text()}); err != nil || len(again.Users) != 2 || len(again.faults) > 0 {
		t.Errorf("their text is read as %+v, %v", again, err)
	}
	if _, err := Read("", Source{Name: "a.json", Text: []byte(`{}`)}, Source{Name: "b.json", Text: []byte("{\n,}")}); err == nil ||
		err.Error() != "b.json: line 2, column 1: invalid character at start of value" {
		t.Errorf("%v", err)
	}
}

func TestAnImportDoesWhatTheFileSaysOrNamesWhatItWillNotDo(t *testing.T) {
	const policy = `"policies":[{"vhost":"/","name":"p","pattern":"","definition":{"x-max-length":2,"max-length":3}}]`
	for _, c := range []struct{ text, refused, ignored string }{
		{policy, `"x-max-length"`, ""},
		{`"product_name":"Understudy","understudy_feature_level":7,` + policy, "", `"x-max-length"`},
		{`"parameters":[{"component":"operator_policy","vhost":"/","name":"p","value":{"pattern":"","definition":{"ttl":2}}}]`, `"ttl"`, ""},
		{`"parameters":[{"component":"operator_policy","vhost":"/","name":"p",
			"value":{"pattern":"","apply_to":"queues","definition":{"max-length":2}}}]`, `did you mean "apply-to"`, ""},
		{`"queues":[{"vhost":"/","name":"n","args":{"x-max-length":1}}]`, `did you mean "arguments"`, ""},
		{`"queues":[{"vhost":"/","name":"n","autoDelete":true}]`, `did you mean "auto_delete"`, ""},
		{`"bindings":[{"vhost":"/","source":"x","destination":"q","destination_type":"queue","routingKey":"k"}]`, `"routing_key"`, ""},
		{`"vhosts":[{"name":"v","metadata":{"defaultQueueType":"quorum"}}]`, `"default_queue_type"`, ""},
		{`"queues":[{"vhost":"/","name":"n","x-message-ttl":5,"Durable":true,"comment":""}]`, "", `"x-message-ttl" has no effect`},
		{`"queues":[{"vhost":"/","name":"n","arguments":{"x-delivery-limit":3}}]`, "", "x-delivery-limit"},
		{`"queues":[{"vhost":"/","name":"q","arguments":{"x-max-length":1}}]`, "", "'q' exists, and stays as it is"},
		{`"queues":[{"vhost":"/","name":"n"},{"vhost":"/","name":"n","durable":false}]`, "", "listed again"},
		{`"queues":[{"vhost":"/","name":"q"},{"vhost":"/","name":"q"}],"exchanges":[{"vhost":"/","name":"x","type":"topic"}]`, "", ""},
		{`"vhosts":[{"name":"v","default_queue_type":"quorum"}],"queues":[{"vhost":"v","name":"n","type":"classic"}]`,
			"", "the type is quorum and not classic"},
	} {
		p, faults := plan(t, "{"+c.text+"}", "")
		for want, got := range map[*string]Faults{&c.refused: faults, &c.ignored: p.Ignored} {
			if len(got) != min(len(*want), 1) || !strings.Contains(got.Error(), *want) {
				t.Errorf("%s: reported is %q, want %q", c.text, got, *want)
			}
		}
	}
	p, _ := planOf(t, "{"+policy+"}", "", true)
	if len(p.LeftOut) != 1 || core.UnknownPolicyKeys(p.Within[0].Policies[0].Definition) != nil {
		t.Errorf("with skip, %q is left out", p.LeftOut)
	}
}
