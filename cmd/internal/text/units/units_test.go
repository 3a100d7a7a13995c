package units

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func check[T comparable](t *testing.T, parse func(string) (T, bool), good map[string]T, bad ...string) {
	t.Helper()
	for text, want := range good {
		if got, ok := parse(text); !ok || got != want {
			t.Errorf("%q: %v, %t; want %v", text, got, ok, want)
		}
	}
	for _, text := range append(bad, "", " ", "NaN", "inf", "1,5", "much") {
		if got, ok := parse(text); ok {
			t.Errorf("%q is accepted as %v", text, got)
		}
	}
}

func TestDurations(t *testing.T) {
	check(t, Duration, map[string]time.Duration{
		"90": 90 * time.Second, "0": 0, "1.5": 1500 * time.Millisecond, "500ms": 500 * time.Millisecond, "1h": time.Hour, "1H": time.Hour,
		"1h30m": 90 * time.Minute, "1.5h": 90 * time.Minute, " 1 hour 30 mins ": 90 * time.Minute, "2 days": 2 * day, "1w": 7 * day,
		"10 secs": 10 * time.Second, "7µs": 7 * time.Microsecond, "1\u00a0": time.Second,
	}, "1M", "1y", "1 month", "-1s", "-1", "1h30", "h", "1e30", "999999999999d", "1hs", "1mss x")
}

func TestSizes(t *testing.T) {
	check(t, Size, map[string]int64{
		"4096": 4096, "16MiB": 16 << 20, "16 mib": 16 << 20, "16Mi": 16 << 20, "16M": 16 << 20, "16MB": 16e6, "1.5 GB": 15e8,
		"1e6": 1e6, "1,048,576": 1 << 20, "10 bytes": 10, "0.5k": 512,
	}, "1.5", "1.5B", "-1", "-1k", "MiB", "16XB", "16 mbit", "1e30", "1e9T", "60%")
}

func TestNumbersAndSwitches(t *testing.T) {
	check(t, Whole, map[string]int64{"1_000": 1000, "1,000,000": 1e6, "1e3": 1000, "-2": -2, "4.0": 4}, "4.7", "0,100", "1,00", "1e30")
	check(t, Percent, map[string]float64{"60%": 60, "0.5 %": 0.5}, "60", "%")
	check(t, Switch, map[string]bool{"yes": true, "On": true, "TRUE ": true, "no": false, "off": false, "0": false}, "2")
}

func berlin(t testing.TB) time.Time {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	return time.Date(2026, 12, 26, 0, 30, 0, 0, zone)
}

func TestTimes(t *testing.T) {
	now := berlin(t)
	for want, texts := range map[string][]string{
		"2026-12-25T20:35:17Z": {
			"2026-12-25T20:35:17Z", "2026-12-25t20:35:17z", "2026-12-25T21:35:17+01:00", "2026-12-25 21:35:17", " 2026-12-25  21:35:17 ",
			"2026-12-25T21:35:17", "2026-12-25 20:35:17 UTC", "2026-12-25 15:35:17-05", "2026-12-25 22:35:17 +0200", "2026/12/25 21:35:17",
			"2026-12-25 21:35:17 +0100 CET", "25.12.2026 21:35:17", "Fri Dec 25 20:35:17 UTC 2026", "Fri, 25 Dec 2026 20:35:17 GMT",
			"Dec 25, 2026 9:35:17 PM", "yesterday 21:35:17", "20:35:17Z", "1798230917", "@1798230917", "1798230917000", "2h54m43s ago",
		},
		"2026-12-25T20:35:17.25Z": {"2026-12-25T20:35:17.250Z", "2026-12-25 21:35:17,25", "1798230917250"},
		"2026-12-25T23:20:00Z":    {"10m ago", "10 minutes ago", "-10m", "0:20", "today 00:20", "2026-12-26 00:20"},
		"2026-12-25T23:30:00Z":    {"now"},
		"2026-06-30T22:00:00Z":    {"2026-07-01"},
		"2026-10-25T00:30:00Z":    {"2026-10-25 02:30+02:00"},
	} {
		for _, text := range texts {
			if got, err := Time(text, now); err != nil || got.UTC().Format(time.RFC3339Nano) != want {
				t.Errorf("%q: %v, %v; want %s", text, got.UTC(), err, want)
			}
		}
	}
	for text, want := range map[string]string{
		"noon":                 "is not a time",
		"01/02/2027":           "is not a time",
		"2026-02-30":           "is not a time",
		"10m":                  "is not a time",
		"5 ago":                "is not a time",
		"":                     "is not a time",
		"2026-12-25 21:35 CST": "zone CST",
		"2026-12-25 21:35+99":  "zone +99",
		"2026-10-25 02:30":     "daylight saving",
		"2026-03-29 02:30":     "daylight saving",
	} {
		if got, err := Time(text, now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, %v; want an error with %q", text, got, err, want)
		}
	}
}

// Texts that Go's own parsers accept were valid in earlier releases, and keep their meaning.
func FuzzUnitsAgreeWithTheStandardLibrary(f *testing.F) {
	for _, seed := range []string{"1h30m", "1.5s", "2026-12-25T21:35:17+01:00", "2026-12-25T20:35:17.250Z", "16MiB"} {
		f.Add(seed)
	}
	now := berlin(f)
	f.Fuzz(func(t *testing.T, text string) {
		if n, ok := Size(text); ok && n < 0 {
			t.Errorf("size %q: %d", text, n)
		}
		d, ok := Duration(text)
		if want, err := time.ParseDuration(text); ok && (d < 0 || (err == nil && (d-want).Abs() > time.Millisecond)) {
			t.Errorf("duration %q: %v, want %v", text, d, want)
		}
		at, err := Time(text, now)
		if want, strict := time.Parse(time.RFC3339, text); strict == nil && (err != nil || !at.Equal(want)) {
			t.Errorf("time %q: %v, %v; want %v", text, at, err, want)
		}
	})
}
