package rabbitfile

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
)

// The keys of the Erlang cookie, apart from its variables.
const (
	Cookie    = Erlang + "cookie"    // from a file; the value is "" if the file is unreadable
	SetCookie = Erlang + "setcookie" // from Erlang's arguments
)

var setCookie = regexp.MustCompile(`(?:^|\s)-setcookie\s+(?:'([^']*)'|"([^"]*)"|(\S+))`)

// CookieIn returns the value of the first -setcookie among Erlang's arguments, or "".
func CookieIn(arguments string) string {
	if m := setCookie.FindStringSubmatch(arguments); m != nil {
		return m[1] + m[2] + m[3]
	}
	return ""
}

// cookieArgument stores the value of -setcookie, and returns the other arguments.
func (r *reader) cookieArgument(arguments, origin string) string {
	for _, m := range setCookie.FindAllStringSubmatch(arguments, -1) {
		r.entries.put(SetCookie, m[1]+m[2]+m[3], origin)
	}
	return setCookie.ReplaceAllString(arguments, " ")
}

// cookieFile stores the content of the file that a variable names, or else of the first file that
// Erlang would find. An unreadable file is no error, because a single node needs no cookie.
func (r *reader) cookieFile() {
	if path := cmp.Or(r.variables["RABBITMQ_ERLANG_COOKIE_FILE"].Value, r.variables["RABBITMQ_ERL_COOKIE_FILE"].Value); path != "" {
		text, _ := r.ReadFile(path)
		r.entries.put(Cookie, strings.TrimSpace(text), path)
		return
	}
	for _, dir := range r.Homes {
		path := filepath.Join(dir, ".erlang.cookie")
		if text, err := r.ReadFile(path); !errors.Is(err, fs.ErrNotExist) && !isDir(path) {
			r.entries.put(Cookie, strings.TrimSpace(text), path)
			return
		}
	}
}
