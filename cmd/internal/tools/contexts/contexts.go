package contexts

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"go.yaml.in/yaml/v3"
)

// FileVariable names the file of the contexts. If the variable is set and empty, contexts are off.
const FileVariable = "UNDERSTUDY_CONTEXT_FILE"

// Context describes how to reach one cluster.
type Context struct {
	AdminURL string `yaml:"admin-url"`
	AdminCA  string `yaml:"admin-ca,omitempty"`
	AMQPURL  string `yaml:"amqp-url,omitempty"` // without a login or a vhost
	AMQPCA   string `yaml:"amqp-ca,omitempty"`
	User     string `yaml:"user"` // USER:PASSWORD
}

// File is the content of the file of contexts.
type File struct {
	Current  string             `yaml:"current"` // the context that commands use by default, if any
	Contexts map[string]Context `yaml:"contexts"`
}

// Path returns the path of the file of contexts, or "" if there can be none.
func Path() string {
	if path, set := os.LookupEnv(FileVariable); set {
		return path
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "understudy", "contexts.yaml")
}

// Load reads the saved contexts. There are none if the file is missing, or in a directory that this
// user cannot enter, as after a sudo that keeps HOME.
func Load() (*File, error) {
	path := Path()
	f := &File{}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.ENOTDIR):
		return f, nil
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file: name another in %s, or set that empty to use no context", path, FileVariable)
	case info.Mode().Perm()&0o077 != 0:
		return nil, fmt.Errorf("other users have access to the passwords in %s: run chmod 600 on it", path)
	}
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	decoder := yaml.NewDecoder(in)
	decoder.KnownFields(true)
	if err := decoder.Decode(f); err != nil && !errors.Is(err, io.EOF) { // the parser's error could quote a password
		return nil, fmt.Errorf("%s is not a valid file of contexts: correct it, or delete it and run understudy context set", path)
	}
	return f, nil
}

// Get returns the context with a name.
func (f *File) Get(name string) (Context, error) {
	c, found := f.Contexts[name]
	if !found {
		return c, fmt.Errorf("there is no context %q: see understudy context list", name)
	}
	return c, nil
}

// Set adds or replaces a context, which becomes the current one if it is the first.
func (f *File) Set(name string, c Context) {
	if len(f.Contexts) == 0 {
		f.Contexts = map[string]Context{}
		f.Current = name
	}
	f.Contexts[name] = c
}

// Save replaces the file of contexts.
func (f *File) Save() error {
	path := Path()
	if path == "" {
		return fmt.Errorf("there is no place to save contexts: name a file in %s", FileVariable)
	}
	text, err := yaml.Marshal(f)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	next, err := os.CreateTemp(filepath.Dir(path), ".contexts-")
	if err != nil {
		return err
	}
	_, err = next.Write(text)
	if err = errors.Join(err, next.Sync(), next.Close()); err == nil {
		err = os.Rename(next.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(next.Name()))
	}
	return nil
}

// Broker returns the context's AMQP URL with its login and CA. It returns a malformed URL as it is.
func (c Context) Broker() string {
	u, err := url.Parse(c.AMQPURL)
	if err != nil {
		return c.AMQPURL
	}
	user, password, _ := strings.Cut(c.User, ":")
	u.User = url.UserPassword(user, password)
	if query := u.Query(); u.Scheme == "amqps" && c.AMQPCA != "" {
		query.Set("cacertfile", c.AMQPCA)
		u.RawQuery = query.Encode()
	}
	return u.String()
}

// The variables that name a cluster in place of a context.
const (
	adminVariable = "UNDERSTUDY_ADMIN_URL"
	amqpVariable  = "UNDERSTUDY_AMQP_URL"
	caVariable    = "UNDERSTUDY_ADMIN_CA"
	userVariable  = "UNDERSTUDY_USER"
)

// InEnvironment returns the admin port that the variables name, as those of operator.env do. Its AdminURL
// is "" if they name none.
func InEnvironment(getenv func(string) string) Context {
	ca := getenv(caVariable)
	return Context{AdminURL: getenv(adminVariable), AdminCA: ca, AMQPCA: ca, User: cmp.Or(getenv(userVariable), "guest:guest")}
}

// Overriding returns the name of a variable that turns the current context off, or "".
func Overriding(getenv func(string) string) string {
	for _, variable := range []string{adminVariable, amqpVariable} {
		if getenv(variable) != "" {
			return variable
		}
	}
	return ""
}

// Named returns a saved context.
func Named(name string) (Context, error) {
	f, err := Load()
	if err != nil {
		return Context{}, err
	}
	return f.Get(name)
}

// Current returns the current context, with the login and the CA of the variables if they are set. name
// is "" if there is none, or if a variable overrides it.
func Current(getenv func(string) string) (name string, c Context, err error) {
	if Overriding(getenv) != "" {
		return "", c, nil
	}
	f, err := Load()
	if err != nil || f.Current == "" {
		return "", c, err
	}
	c, err = f.Get(f.Current)
	c.User = cmp.Or(getenv(userVariable), c.User)
	c.AdminCA = cmp.Or(getenv(caVariable), c.AdminCA)
	return f.Current, c, err
}
