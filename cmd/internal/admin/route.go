package admin

import (
	"net/http"
	"net/url"
	"strings"
)

// route is a method and a path pattern. A segment such as {name} matches any segment, which the
// handler reads with PathValue.
type route struct {
	method, path string
	serve        http.HandlerFunc
}

// router dispatches a request to its route. http.ServeMux is unsuitable, because it treats the
// segment %2F, the name of the vhost "/", as the end of the path.
type router []route

func (rs router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	segments, ok := segmentsOf(r.URL.EscapedPath())
	if !ok {
		notFound(w, r)
		return
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	var allowed []string
	for _, x := range rs {
		values, ok := match(x.path, segments)
		switch {
		case !ok:
		case x.method == method:
			for name, value := range values {
				r.SetPathValue(name, value)
			}
			x.serve(w, r)
			return
		default:
			allowed = append(allowed, x.method)
		}
	}
	if allowed == nil {
		notFound(w, r)
		return
	}
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	fail(w, http.StatusMethodNotAllowed, "Method Not Allowed", "use "+strings.Join(allowed, " or "))
}

// segmentsOf splits and unescapes a path, ignoring a trailing slash. The names "." and ".." are
// written ".;" and "..;", because clients resolve such segments, even escaped ones, before sending
// a request.
func segmentsOf(path string) ([]string, bool) {
	parts := strings.Split(strings.TrimSuffix(strings.TrimPrefix(path, "/"), "/"), "/")
	for i, p := range parts {
		if p == ".;" || p == "..;" {
			parts[i] = strings.TrimSuffix(p, ";")
			continue
		}
		text, err := url.PathUnescape(p)
		if err != nil {
			return nil, false
		}
		parts[i] = text
	}
	return parts, true
}

// match reports whether segments fit a route's path, and returns the values of its {name} segments.
func match(path string, segments []string) (values map[string]string, ok bool) {
	if strings.Count(path, "/") != len(segments) {
		return nil, false
	}
	rest := path[1:]
	for i := range segments {
		var p string
		p, rest, _ = strings.Cut(rest, "/")
		name, variable := strings.CutPrefix(p, "{")
		if !variable && p != segments[i] {
			return nil, false
		}
		if variable {
			if values == nil {
				values = make(map[string]string)
			}
			values[strings.TrimSuffix(name, "}")] = segments[i]
		}
	}
	return values, true
}
