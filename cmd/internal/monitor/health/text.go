package health

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// byNumber orders node names by their ids.
func byNumber(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) }

// listedMax is how many items a sentence names.
const listedMax = 9

// list returns "a", "a and b" or "a, b and c".
func list(items []string) string {
	switch n := len(items); {
	case n < 2:
		return strings.Join(items, "")
	case n > listedMax:
		return fmt.Sprintf("%s and %d more", strings.Join(items[:listedMax-1], ", "), n-listedMax+1)
	default:
		return strings.Join(items[:n-1], ", ") + " and " + items[n-1]
	}
}

// counted returns "group 1" or "groups 1 and 2".
func counted[T any](noun string, items []T) string {
	texts := make([]string, len(items))
	for i, x := range items {
		texts[i] = fmt.Sprint(x)
	}
	return noun + plural(len(items), " ", "s ") + list(texts)
}

func plural(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// sentence ends a text with a full stop.
func sentence(text string) string { return strings.TrimSuffix(text, ".") + "." }

func duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

// rounded returns a number of seconds as "1m5s".
func rounded(seconds float64) time.Duration { return duration(seconds).Round(time.Second) }

func size(bytes int64) string {
	switch {
	case bytes >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(bytes)/(1<<30))
	case bytes >= 1<<20:
		return fmt.Sprintf("%.1f MiB", float64(bytes)/(1<<20))
	}
	return fmt.Sprintf("%d KiB", bytes>>10)
}
