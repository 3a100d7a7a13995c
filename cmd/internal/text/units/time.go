package units

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	// zoneWord matches a zone abbreviation such as UTC, or an offset, that follows a time of day.
	zoneWord = regexp.MustCompile(`(:\d\d(?:[.,]\d+)?(?: ?[AP]M)?) ?(Z|[A-Z]{3,5}|[+-]\d\d(?::?\d\d)?)(?: [A-Z]{3,5})?( \d{4})?$`)
	isoT     = regexp.MustCompile(`(\d)T(\d)`)
	unixTime = regexp.MustCompile(`^@?(\d{10})(\d{3})?$`)

	dateLayouts  = []string{"2006-1-2", "2006/1/2", "2.1.2006", "2 Jan 2006", "Jan 2 2006", "Jan 2, 2006", "Mon, 2 Jan 2006"}
	clockLayouts = []string{" 15:04:05", " 15:04", " 3:04:05 PM", " 3:04 PM", " 3:04PM", ""}
)

// Time parses a point in time: RFC 3339, "2027-03-01 11:59", "11:59", "yesterday 11:59", "10m ago",
// "now", Unix seconds or milliseconds, or the output of date(1). A time without a zone is in the
// zone of now. The error quotes the text and says what to write instead.
func Time(text string, now time.Time) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t, nil
	}
	clean := strings.Join(strings.Fields(text), " ")
	if t, ok := relative(clean, now); ok {
		return t, nil
	}
	clean, zone, err := splitZone(isoT.ReplaceAllString(strings.ToUpper(clean), "$1 $2"), now.Location())
	if err == nil {
		var t time.Time
		if t, err = absolute(withDate(clean, now.In(zone)), zone); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q %w", text, err)
}

// PastTime is like Time, but also reads a duration such as 2h as that long ago.
func PastTime(text string, now time.Time) (time.Time, error) {
	if t, ok := relative(text+" ago", now); ok && !t.After(now) {
		return t, nil
	}
	return Time(text, now)
}

func relative(text string, now time.Time) (time.Time, bool) {
	if m := unixTime.FindStringSubmatch(text); m != nil {
		millis, _ := strconv.ParseInt((m[1] + m[2] + "000")[:13], 10, 64) // 13 digits always fit
		return time.UnixMilli(millis), true
	}
	if strings.EqualFold(text, "now") {
		return now, true
	}
	age, found := strings.CutSuffix(text, " ago")
	if !found {
		age, found = strings.CutPrefix(text, "-")
	}
	_, bare := Number(age)
	d, ok := Duration(age)
	return now.Add(-d), found && ok && !bare
}

// splitZone removes the zone from a text and returns it, or local if there is none. Abbreviations
// other than UTC are not unique, so they are rejected.
func splitZone(text string, local *time.Location) (string, *time.Location, error) {
	m := zoneWord.FindStringSubmatch(text)
	if m == nil {
		return text, local, nil
	}
	rest := strings.TrimSuffix(text, m[0]) + m[1] + m[3]
	if m[2] == "Z" || m[2] == "UTC" || m[2] == "GMT" {
		return rest, time.UTC, nil
	}
	t, err := time.Parse("-0700", (strings.ReplaceAll(m[2], ":", "") + "0000")[:5])
	if err != nil {
		return "", nil, fmt.Errorf("has the ambiguous or invalid time zone %s: write UTC or an offset such as +01:00", m[2])
	}
	_, offset := t.Zone()
	return rest, time.FixedZone("", offset), nil
}

// withDate replaces today and yesterday by dates, and adds today's date to a bare time of day.
func withDate(text string, now time.Time) string {
	if colon := strings.IndexByte(text, ':'); colon == 1 || colon == 2 {
		text = "TODAY " + text
	}
	return strings.NewReplacer("TODAY", now.Format(time.DateOnly), "YESTERDAY", now.AddDate(0, 0, -1).Format(time.DateOnly)).Replace(text)
}

func absolute(text string, zone *time.Location) (time.Time, error) {
	layouts := []string{"Mon Jan 2 15:04:05 2006"}
	for _, date := range dateLayouts {
		for _, clock := range clockLayouts {
			layouts = append(layouts, date+clock)
		}
	}
	for _, layout := range layouts {
		if wall, err := time.Parse(layout, text); err == nil {
			return inZone(wall, zone)
		}
	}
	return time.Time{}, errors.New(`is not a time such as "2027-03-01 11:59:59", 2027-03-01T11:59:59Z or "10m ago"`)
}

// inZone returns the one instant at which clocks in the zone show the date and time of day of wall.
// wall holds that clock reading as a UTC time.
func inZone(wall time.Time, zone *time.Location) (time.Time, error) {
	var found []time.Time
	for _, near := range []time.Time{wall.Add(-day), wall.Add(day)} {
		_, offset := near.In(zone).Zone()
		t := wall.Add(-time.Duration(offset) * time.Second).In(zone)
		if _, actual := t.Zone(); actual == offset && (found == nil || !found[0].Equal(t)) {
			found = append(found, t)
		}
	}
	if len(found) != 1 {
		return time.Time{}, errors.New("is skipped or repeated by a daylight saving change: add an offset such as +01:00")
	}
	return found[0], nil
}
