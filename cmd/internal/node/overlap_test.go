package node

import (
	"net"
	"strings"
	"testing"
	"time"
)

func TestAFormerPasswordWorksOnlyDuringItsOverlap(t *testing.T) {
	const path, rotate = "/api/users/app", `{"password":"second","overlap_seconds":60}`
	for name, c := range map[string]struct {
		then []exchange
		wait time.Duration
		want string
	}{
		"at first":           {want: "first second"},
		"a repeated request": {then: []exchange{{"PUT", path, rotate, 204, ""}}, want: "first second"},
		"an extension": {
			then: []exchange{{"PUT", path, `{"password":"second","overlap_seconds":120}`, 204, ""}},
			wait: 61 * time.Second, want: "first second",
		},
		"later":           {wait: 61 * time.Second, want: "second"},
		"a plain change":  {then: []exchange{{"PUT", path, `{"password":"second"}`, 204, ""}}, want: "second"},
		"another overlap": {then: []exchange{{"PUT", path, `{"password":"third","overlap_seconds":60}`, 204, ""}}, want: "second third"},
		"a tag":           {then: []exchange{{"PUT", path, `{"tags":"management"}`, 204, ""}}, want: "second"},
		"a namesake": {
			then: []exchange{{"DELETE", path, "", 204, ""}, {"PUT", path, `{"password":"second"}`, 201, ""}}, want: "second",
		},
		"bad requests": {want: "first second", then: []exchange{
			{"PUT", path, `{"password":"third","overlap_seconds":-1}`, 400, "30 days"},
			{"PUT", path, `{"overlap_seconds":1}`, 400, "a new password"},
			{"PUT", path, `{"password":"third","overlap_seconds":1,"tags":"administrator"}`, 400, "without tags"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				cfg := settings(t, 1)
				cfg.PasswordHashing = "sha256"
				n := start(t, cfg)
				ready(t, n)
				talk(t, n, append([]exchange{{"PUT", path, `{"password":"first"}`, 201, ""}, {"PUT", path, rotate, 204, ""}}, c.then...))
				if c.wait == 0 {
					stop(t, n)
					n = start(t, cfg)
					ready(t, n)
				}
				time.Sleep(c.wait)
				var working []string
				for _, password := range []string{"first", "second", "third"} {
					accepted := true
					for i := 0; i < 300 && accepted; i++ { // more than the limit of failed logins
						_, err := n.logins.Password("app", password, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)})
						accepted = err == nil
					}
					if accepted {
						working = append(working, password)
					}
				}
				if got := strings.Join(working, " "); got != c.want {
					t.Errorf("the passwords %q work, want %q", got, c.want)
				}
			})
		})
	}
}
