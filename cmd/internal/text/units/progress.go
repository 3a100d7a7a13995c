package units

import (
	"fmt"
	"time"
)

// Progress describes how far work on some bytes has come. The zero value is ready for use.
type Progress struct {
	since       time.Time // the rate is measured from here
	first, last int64     // the bytes done then, and at the latest call
}

// Describe returns a text such as "1.0 GiB of 4.0 GiB, about 3m0s left". A total of 0 is unknown.
func (p *Progress) Describe(now time.Time, done, total int64) string {
	if p.since.IsZero() || done < p.last {
		p.since = now
		p.first = done
	}
	p.last = done
	if total == 0 {
		return FormatSize(done) + " so far"
	}
	text := FormatSize(done) + " of " + FormatSize(total)
	elapsed := now.Sub(p.since)
	if elapsed < time.Second || done == p.first || done >= total {
		return text
	}
	const longest = float64(1000 * time.Hour)
	left := time.Duration(min(float64(elapsed)*float64(total-done)/float64(done-p.first), longest))
	return fmt.Sprintf("%s, about %v left", text, max(left.Round(time.Second), time.Second))
}

// FormatSize returns a number of bytes with a binary unit.
func FormatSize(n int64) string {
	const factor = 1024
	size, unit := float64(n), 0
	for size >= factor && unit < 4 {
		size, unit = size/factor, unit+1
	}
	if unit == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %ciB", size, "KMGT"[unit-1])
}
