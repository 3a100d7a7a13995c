package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestARevivalStatesItsLossAndNeedsTheLostClustersID(t *testing.T) {
	var revivals atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			revivals.Add(1)
		}
		fmt.Fprint(w, `{"role":"primary","fenced":true,"gives_up":"lost","complete_until":86400000,"kind":"revived","cluster":"own"}`)
	}))
	defer s.Close()
	for _, c := range []struct {
		named, says string
		revivals    int64
	}{
		{"", "understudy standby promote --force --other-site lost", 0},
		{"another", "nothing was changed", 0},
		{"lost", "site own is the primary again", 1},
	} {
		out, errors, code := run(t, "standby", "promote", "--force", "--other-site="+c.named, "--admin-url", s.URL)
		if revivals.Load() != c.revivals || (code == 0) != (c.revivals == 1) || !strings.Contains(out+errors, c.says) ||
			!strings.Contains(errors, "confirmed before 1970-01-02T00:00:00.000Z is kept") {
			t.Errorf("--other-site %q: exit code %d after %d revivals, output %q, errors %q", c.named, code, revivals.Load(), out, errors)
		}
	}
}

func TestAForcedCommandThatAsksNothingStatesItsRisk(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"role":"primary","contest":{"cause":"restored","blocks":true}}`)
	}))
	defer s.Close()
	for command, risk := range map[string]string{
		"failover claim": "both sites confirm messages",
		"failover reset": "both sites confirm messages",
		"standby unpair": "both sites confirm messages",
		"nodes delete 2": "messages are then lost",
	} {
		words := append(strings.Fields(command), "--admin-url", s.URL)
		if _, errors, code := run(t, append(words, "--force")...); code != 0 || !strings.Contains(errors, risk) {
			t.Errorf("%s --force: exit code %d, errors %q", command, code, errors)
		}
		if _, errors, _ := run(t, words...); strings.Contains(errors, risk) {
			t.Errorf("%s warns without --force: %q", command, errors)
		}
	}
}

func TestRecoverPutsNothingBackWithoutForce(t *testing.T) {
	_, errors, code := run(t, "recover", "--data", t.TempDir(), "--former", "x")
	if code != 2 || !strings.Contains(errors, "add --force") {
		t.Errorf("exit code %d, errors %q", code, errors)
	}
}
