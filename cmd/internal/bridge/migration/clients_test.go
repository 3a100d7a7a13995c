package migration

import "testing"

func TestWithoutStatisticsAMigrationFindsItsConnectionsByAddressOrByNumber(t *testing.T) {
	own := []string{"a:1", "a:2"}
	row := func(peer, user string) connection { return connection{Name: peer + " -> r:5672", User: user} }
	for name, c := range map[string]struct {
		all    []connection
		after  []string
		others int
	}{
		"direct":                    {[]connection{row("a:1", "m"), row("a:2", "m"), row("b:1", "m")}, own, 1},
		"balancer":                  {[]connection{row("lb:1", "m"), row("lb:2", "m"), row("lb:3", "app")}, own, 1},
		"balancer, the same user":   {[]connection{row("lb:1", "m"), row("lb:2", "m"), row("lb:3", "m")}, own, 3},
		"balancer, one has changed": {[]connection{row("lb:1", "m"), row("lb:2", "m")}, []string{"a:1", "a:3"}, 2},
	} {
		if others := withoutOwn(c.all, "m", own, c.after); len(others) != c.others {
			t.Errorf("%s: the applications are %v", name, others)
		}
	}
}
