package keyring

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/atrest"
	"github.com/understudy-mq/understudy/internal/textfile"
)

const (
	// textBytesMax limits a key file, and the output of a key command.
	textBytesMax = 64 << 10
	// commandTimeout is how long a key command may run.
	commandTimeout = 30 * time.Second
	// complaintBytes is how much of a failed key command's standard error is quoted in the error.
	complaintBytes = 300
	shell          = "/bin/sh"
)

// Off, as the first line of a key file, turns encryption off for new files.
const Off = "none"

// Error means that a master key is missing, malformed or wrong.
type Error struct{ error }

func (e Error) Unwrap() error { return e.error }

// Errorf returns an Error.
func Errorf(format string, args ...any) error { return Error{fmt.Errorf(format, args...)} }

// Source is where the master keys come from. The zero Source has none.
type Source struct{ File, Command string }

// IsZero reports whether no keys are configured.
func (s Source) IsZero() bool { return s == Source{} }

// String names the setting. It leaves out the command, which may contain a secret.
func (s Source) String() string {
	switch {
	case s.Command != "":
		return "--encryption-key-command"
	case s.File == "" || IsKey(s.File):
		return "--encryption-key-file"
	}
	return "--encryption-key-file " + s.File
}

// Masters are the master keys, in the order in which the key file or key command lists them.
type Masters struct {
	Keys []atrest.Key
	Off  bool // the first line is Off
}

// Encrypts reports whether new files are to be encrypted.
func (m Masters) Encrypts() bool { return len(m.Keys) > 0 && !m.Off }

// IDs returns the ids of the keys.
func (m Masters) IDs() (ids []string) {
	for _, k := range m.Keys {
		ids = append(ids, k.ID.String())
	}
	return ids
}

// Load returns the master keys, by reading the key file or running the key command.
func (s Source) Load(ctx context.Context) (m Masters, err error) {
	var text []byte
	switch {
	case s.IsZero():
		return m, nil
	case s.File != "" && s.Command != "":
		return m, Errorf("--encryption-key-file cannot be combined with --encryption-key-command: remove one of them")
	case s.Command != "":
		text, err = run(ctx, s.Command)
	case IsKey(s.File):
		err = errors.New("the value is a key: put it into a file, and name that file")
	default:
		text, err = readFile(s.File)
	}
	if err == nil {
		m, err = Parse(text)
	}
	if err != nil {
		return m, Errorf("%s: %w", s, err)
	}
	return m, nil
}

func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if failed := (*os.PathError)(nil); errors.As(err, &failed) {
		return nil, failed.Err // the caller names the file
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, textBytesMax+1))
}

// run runs the key command with the shell. In a container image without a shell, it splits the
// command at spaces.
func run(ctx context.Context, command string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	args := []string{shell, "-c", command}
	if _, err := os.Stat(shell); err != nil {
		args = strings.Fields(command)
	}
	if len(args) == 0 {
		return nil, errors.New("it is empty")
	}
	var out, complaint bounded
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdout = &out
	cmd.Stderr = &complaint
	cmd.WaitDelay = time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err := cmd.Run()
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay): // a daemon that it started holds the pipes
		return out.kept, nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return nil, fmt.Errorf("it did not finish within %v", commandTimeout)
	}
	text := strings.Join(strings.Fields(secrets.ReplaceAllString(fmt.Sprint(err, ": ", string(complaint.kept)), "[hidden]")), " ")
	return nil, fmt.Errorf("it failed: %s", strings.TrimSuffix(text[:min(len(text), complaintBytes)], ":"))
}

// secrets matches words that are long enough to be a key, or most of one.
var secrets = regexp.MustCompile(`[A-Za-z0-9+/_-]{32,}=*`)

// bounded collects a command's output. It keeps one byte more than textBytesMax, so that excess can
// be detected, and discards the rest.
type bounded struct{ kept []byte }

func (w *bounded) Write(b []byte) (int, error) {
	w.kept = append(w.kept, b[:min(len(b), textBytesMax+1-len(w.kept))]...)
	return len(b), nil
}

// Parse reads one key a line, in base64 or hexadecimal. It skips empty lines and # comments.
func Parse(text []byte) (m Masters, err error) {
	if len(text) > textBytesMax {
		return m, fmt.Errorf("it has more than %d bytes, so it is not a list of keys", textBytesMax)
	}
	if err := textfile.Check(text); err != nil {
		return m, err
	}
	for i, line := range strings.Split(string(textfile.Decode(text)), "\n") {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		k, ok := decode(line)
		switch {
		case line == "":
		case strings.EqualFold(line, Off) && len(m.Keys) == 0:
			m.Off = true
		case strings.EqualFold(line, Off):
			return Masters{}, fmt.Errorf("line %d: %s turns encryption off, and must come before all keys", i+1, Off)
		case !ok:
			return Masters{}, fmt.Errorf("line %d is not a key: expected 32 bytes in base64 or hexadecimal, as from understudy encryption generate-key", i+1)
		case !slices.Contains(m.IDs(), k.ID.String()):
			m.Keys = append(m.Keys, k)
		}
	}
	if len(m.Keys) == 0 && !m.Off {
		return m, errors.New("it has no key: create one with understudy encryption generate-key")
	}
	return m, nil
}

func decode(text string) (atrest.Key, bool) {
	b, err := hex.DecodeString(text)
	if err != nil {
		b, err = base64.RawStdEncoding.DecodeString(strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimSuffix(text, "=")))
	}
	if err != nil || len(b) != atrest.KeyBytes {
		return atrest.Key{}, false
	}
	return atrest.KeyOf([atrest.KeyBytes]byte(b)), true
}

// IsKey reports whether a text that should be a path is a key instead, and must not be shown. A
// path of 43 characters is valid base64 too, so the padding is required.
func IsKey(text string) bool {
	return slices.ContainsFunc(strings.Fields(text), func(word string) bool {
		_, ok := decode(word)
		return ok && (strings.HasSuffix(word, "=") || len(word) == 2*atrest.KeyBytes)
	})
}

// Encode returns a key as a line of a key file.
func Encode(k atrest.Key) string { return base64.StdEncoding.EncodeToString(k.Secret()) }
