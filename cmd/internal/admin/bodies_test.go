package admin

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var decoderWords = regexp.MustCompile(`json:|unmarshal|Go (struct|value)|invalid character|unexpected EOF|strconv|api\.[A-Z]`)

func TestNoRouteShowsTheDecodersMessage(t *testing.T) {
	bodies := []string{`[]`, `7`, `{"a"`, `{a}`, `"text"`}
	for field := range strings.FieldsSeq("priority tags password durable arguments value count pattern read properties definition id") {
		for value := range strings.FieldsSeq(`"x" 1.5 [[]] {"a":{}} true`) {
			bodies = append(bodies, `{"tags":"","`+field+`":`+value+`}`)
		}
	}
	h, explained := (&fake{}).handler(), 0
	for _, r := range slices.Concat(h.apiRoutes(), h.accountRoutes()) {
		if r.method != "PUT" || strings.Contains(r.path, "definitions") {
			continue
		}
		for _, body := range bodies {
			answer := (&fake{}).call(r.method,
				variable.ReplaceAllString(strings.Replace(r.path, "{vhost}", "%2F", 1), "x"), body).Body.String()
			if decoderWords.MatchString(answer) {
				t.Errorf("%s %s with %s: %s", r.method, r.path, body, answer)
			}
			if strings.Contains(answer, "priority must be an integer, not a string") {
				explained++
			}
		}
	}
	if explained == 0 {
		t.Error("no route names the field and its type")
	}
}
