package rabbitkeys

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// sentOrigin matches an origin as browsers send it. RabbitMQ compares the text, so no other item of
// its list ever matches.
var sentOrigin = regexp.MustCompile(`^(null|file://|[a-z][a-z0-9+.-]*://([a-z0-9_.-]+|\[[0-9a-f:]+\])(:\d+)?)$`)

// webOrigins replaces the default of all origins with the lists of the WebSocket plugins. MQTT and
// STOMP share one setting, which gets only the origins that both allow.
func (t *translator) webOrigins() {
	var allowed []string
	var first entry
	differ := false
	for _, section := range []string{"web_mqtt", "web_stomp"} {
		if t.isOff(section) {
			continue
		}
		list, from := t.items(section + ".allow_origins")
		if len(list) == 0 {
			differ = true
			continue
		}
		origins := t.sentOrigins(list)
		if isSet(first) {
			differ = !slices.Equal(allowed, origins)
			origins = slices.DeleteFunc(origins, func(origin string) bool { return !slices.Contains(allowed, origin) })
		}
		allowed = origins
		first = cmp.Or(first, from)
	}
	t.set("web-origins", strings.Join(allowed, ","), first)
	if differ && isSet(first) && !t.owns("web-origins") {
		t.report(problem, first, "MQTT and STOMP over WebSocket share one list, so only pages that both allow can connect: set web-origins")
	}
}

func (t *translator) sentOrigins(list []entry) (origins []string) {
	for _, e := range list {
		if sentOrigin.MatchString(e.Value) {
			origins = append(origins, e.Value)
		} else if !t.owns("web-origins") {
			t.report(problem, e, "no browser sends this origin: write SCHEME://HOST[:PORT] in lower case")
		}
	}
	slices.Sort(origins)
	return slices.Compact(origins)
}
