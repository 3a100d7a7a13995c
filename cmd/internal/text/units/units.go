package units

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// exact is the magnitude below which a float64 holds every whole number.
const exact = 1 << 53

var thousands = regexp.MustCompile(`^[1-9]\d{0,2}(,\d{3})+$`)

// Number parses a decimal number such as 0.5, 1_000 or 1e6.
func Number(text string) (float64, bool) {
	x, err := strconv.ParseFloat(strings.ReplaceAll(strings.TrimSpace(text), "_", ""), 64)
	return x, err == nil && !math.IsInf(x, 0) && !math.IsNaN(x)
}

// Whole parses a whole number such as 1000, 1_000, 1,000 or 1e3.
func Whole(text string) (int64, bool) {
	if text = strings.TrimSpace(text); thousands.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	x, ok := Number(text)
	return int64(x), ok && x == math.Trunc(x) && math.Abs(x) < exact
}

// Percent parses a number with a percent sign, and returns the number: 60 for 60%.
func Percent(text string) (float64, bool) {
	number, found := strings.CutSuffix(strings.TrimSpace(text), "%")
	x, ok := Number(number)
	return x, ok && found
}

// Switch parses true, yes, on and their opposites, in any case.
func Switch(text string) (on, ok bool) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "t", "yes", "y", "on", "enabled", "1":
		return true, true
	case "false", "f", "no", "n", "off", "disabled", "0":
		return false, true
	}
	return false, false
}

// sizeUnits follow RabbitMQ: a single letter is a power of 1024, and kB or MB a power of 1000.
var sizeUnits = map[string]float64{
	"": 1, "b": 1, "byte": 1, "bytes": 1,
	"k": 1 << 10, "ki": 1 << 10, "kib": 1 << 10, "kb": 1e3,
	"m": 1 << 20, "mi": 1 << 20, "mib": 1 << 20, "mb": 1e6,
	"g": 1 << 30, "gi": 1 << 30, "gib": 1 << 30, "gb": 1e9,
	"t": 1 << 40, "ti": 1 << 40, "tib": 1 << 40, "tb": 1e12,
}

// Size parses a number of bytes such as 4096, 16MiB or 1.5 GB.
func Size(text string) (int64, bool) {
	if n, ok := Whole(text); ok {
		return n, n >= 0
	}
	text = strings.ToLower(strings.TrimSpace(text))
	number := strings.TrimRight(text, "bytesikmg")
	x, ok := Number(number)
	unit := sizeUnits[text[len(number):]]
	x *= unit
	if !ok || unit == 0 || x < 0 || x >= exact || (unit == 1 && x != math.Trunc(x)) {
		return 0, false
	}
	return int64(math.Round(x)), true
}

const day = 24 * time.Hour

var durationUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond,
	"ms": time.Millisecond, "msec": time.Millisecond, "millisecond": time.Millisecond,
	"s": time.Second, "sec": time.Second, "second": time.Second,
	"m": time.Minute, "min": time.Minute, "minute": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
	"d": day, "day": day, "w": 7 * day, "week": 7 * day,
}

var durationPart = regexp.MustCompile(`^(\d+\.?\d*|\.\d+)\s*(\pL+)\s*`)

// Duration parses a duration such as 90s, 1h30m, 2 days or "1 hour 30 min". A bare number is
// seconds. Negative durations, months and years are rejected; so is 1M, which RabbitMQ reads as a
// month.
func Duration(text string) (time.Duration, bool) {
	text = strings.TrimSpace(text)
	nanos, bare := Number(text)
	nanos *= float64(time.Second)
	if !bare {
		nanos = sumOfParts(text)
	}
	if nanos < 0 || nanos >= math.MaxInt64 {
		return 0, false
	}
	return time.Duration(math.Round(nanos)), true
}

// sumOfParts returns the nanoseconds of one or more numbers with units, or -1.
func sumOfParts(text string) (nanos float64) {
	for {
		part := durationPart.FindStringSubmatch(text)
		if part == nil || part[2] == "M" {
			return -1
		}
		name := strings.ToLower(part[2])
		if len(name) > 2 && name != "µs" {
			name = strings.TrimSuffix(name, "s")
		}
		x, ok := Number(part[1])
		if !ok || durationUnits[name] == 0 {
			return -1
		}
		nanos += x * float64(durationUnits[name])
		if text = text[len(part[0]):]; text == "" {
			return nanos
		}
	}
}
