package differential

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
)

var httpSurfaces = []surface{
	{"routes", playRoutes, 6},
	{"fields", playFields, 10},
	{"bodies", playBodies, 12},
	{"definitions", playDefinitions, 14},
	{"exports", playExports, 13},
}

var everySurface = slices.Concat(surfaces, httpSurfaces)

type jsonObject = map[string]any

// visit is a test conversation with a broker's HTTP API. Its routes have placeholders such as
// {vhost}.
type visit struct {
	*dialogue
	names  map[string]string // by placeholder
	escape func(string) string
	user   string // the password is the same
	own    string // part of the name of every row that belongs to this visit
	types  bool   // compare the types of fields, not their values
}

// visit starts a conversation with the HTTP API whose objects have names with the given text in
// them. It creates the vhost.
func (d *dialogue) visit(text string) *visit {
	v := &visit{dialogue: d, names: map[string]string{}, escape: url.PathEscape, user: "guest", own: d.mark}
	v.rename(text)
	v.names["vhost"] = "v" + text + d.mark
	v.removeLater("vhosts", v.names["vhost"])
	v.removeLater("vhosts", v.names["vhost"], "deletion", "protection")
	return v
}

// rename gives the test's queue, exchanges, user, policy and parameter new names, and removes those
// outside the vhost when the conversation ends.
func (v *visit) rename(text string) {
	for _, kind := range []string{"queue", "exchange", "other", "user", "policy", "parameter"} {
		v.names[kind] = kind[:1] + text + v.mark
	}
	v.removeLater("users", v.names["user"])
	v.removeLater("global-parameters", v.names["parameter"])
}

// removeLater deletes the object at a path when the test conversation ends, even if its time is up.
func (v *visit) removeLater(segments ...string) {
	for i := range segments {
		segments[i] = url.PathEscape(segments[i])
	}
	v.cleanup = append(v.cleanup, func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(v.ctx), dialogueLimit)
		defer cancel()
		_, _ = v.call(ctx, http.MethodDelete, strings.Join(segments, "/"), nil)
	})
}

type response struct {
	*http.Response
	body []byte
}

var placeholder = regexp.MustCompile(`\{[a-z]+\}`)

// fill replaces the placeholders in a text.
func (v *visit) fill(text string, escape func(string) string) string {
	return placeholder.ReplaceAllStringFunc(text, func(p string) string {
		if name, ok := v.names[p[1:len(p)-1]]; ok {
			return escape(name)
		}
		return p
	})
}

// send makes a request such as "GET /queues/{vhost}". A body that is no string is sent as JSON.
func (v *visit) send(route string, body any) (response, error) {
	method, path, _ := strings.Cut(route, " ")
	text := v.fill(bodyText(body), func(name string) string {
		quoted := jsonText(name)
		return quoted[1 : len(quoted)-1]
	})
	r, err := http.NewRequestWithContext(v.ctx, method, v.admin+"/api"+v.fill(path, v.escape), strings.NewReader(text))
	if err != nil {
		return response{}, err
	}
	r.SetBasicAuth(v.user, v.user)
	r.Header.Set("Content-Type", "application/json")
	resp, err := apiClient.Do(r)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return response{resp, b}, err
}

var apiClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

func bodyText(body any) string {
	if text, ok := body.(string); ok || body == nil {
		return text
	}
	return jsonText(body)
}

func jsonText(v any) string {
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // the dialogues use only JSON's types
	return strings.TrimSpace(text.String())
}

// prepare makes a request that must succeed, and returns the response's body.
func (v *visit) prepare(route string, body any) string {
	r, err := v.send(route, body)
	v.must(err)
	if r.StatusCode/100 != 2 {
		v.must(fmt.Errorf("%s: %s %s", route, r.Status, r.body))
	}
	return string(r.body)
}

// routesAsked has every route whose answer was recorded for comparison.
var routesAsked sync.Map

// ask sends an HTTP request, and records the answer for comparison with the other broker's.
func (v *visit) ask(route string, body any) {
	topic, query, _ := strings.Cut(route, "?")
	routesAsked.Store(topic, true)
	who, _, _ := strings.Cut(v.user, "-")
	v.note(topic, strings.Join(strings.Fields("as "+who+" "+query+" "+bodyText(body)), " "), v.answer(route, body))
}

// exactRoutes have small answers that tools compare byte by byte.
var exactRoutes = regexp.MustCompile(`aliveness-test|/healthchecks/|/health/checks/(alarms|local-alarms|virtual-hosts)|/publish$|/cluster-name`)

// answer returns the status of a response and what is compared of its body.
func (v *visit) answer(route string, body any) string {
	r, err := v.send(route, body)
	if err == nil && r.StatusCode == http.StatusInternalServerError && sharedLists.MatchString(route) {
		r, err = v.send(route, body) // RabbitMQ fails if another dialogue deletes a row meanwhile
	}
	v.must(err)
	status := fmt.Sprint(r.StatusCode)
	if len(r.body) == 0 || r.StatusCode == http.StatusInternalServerError {
		return status
	}
	if kind := r.Header.Get("Content-Type"); kind != "application/json" || len(bytes.TrimSpace(r.body)) != len(r.body) {
		return fmt.Sprintf("%s %s %q", status, kind, r.body)
	}
	value := parseJSON(string(r.body))
	switch fields, _ := value.(jsonObject); {
	case r.StatusCode/100 == 4:
		_, named := fields["error"].(string)
		if !named || fields["reason"] == nil {
			return status + " without error and reason"
		}
		return status
	case r.StatusCode == http.StatusOK && exactRoutes.MatchString(route):
		return status + " " + string(r.body)
	}
	return status + jsonMark + jsonText(v.comparable(route, value))
}

// passwordHash returns a hash in RabbitMQ's format, which is cheap to check.
func passwordHash(h hash.Hash, password string) string {
	const salt = "salt"
	h.Write([]byte(salt + password))
	return base64.StdEncoding.EncodeToString(h.Sum([]byte(salt)))
}

var anyHash = passwordHash(sha256.New(), "secret")
