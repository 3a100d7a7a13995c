package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// pipeBytesMax limits what is read from one pipe. It equals the limit for definitions.
const pipeBytesMax = 64 << 20

// pipes makes settings that name a pipe usable. Passwords, tokens, certificates and definitions are
// read more than once, but a pipe is empty after the first time. So each pipe is read once into a
// file in memory, which lasts as long as the process. The map holds those files' paths by the
// pipes'.
type pipes map[string]string

// keep replaces *path by that of a file in memory if it names a pipe or a device.
func (p pipes) keep(path *string) error {
	if p[*path] == "" {
		info, err := os.Stat(*path)
		if err != nil || info.Mode()&(os.ModeNamedPipe|os.ModeCharDevice) == 0 {
			return nil // the file's reader reports any error
		}
		if p[*path], err = copyToMemory(*path); err != nil {
			return usageError{fmt.Errorf("read %s: %w", *path, err)}
		}
	}
	*path = p[*path]
	return nil
}

func copyToMemory(path string) (string, error) {
	in, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer in.Close()
	text, err := io.ReadAll(io.LimitReader(in, pipeBytesMax+1))
	if err != nil {
		return "", err
	}
	if len(text) > pipeBytesMax {
		return "", fmt.Errorf("the pipe has more than %d bytes: use a regular file", pipeBytesMax)
	}
	return memoryFile(text)
}

// keepAll calls keep for each path.
func (p pipes) keepAll(paths ...*string) (err error) {
	for _, path := range paths {
		err = errors.Join(err, p.keep(path))
	}
	return err
}

// keepPipedFlags calls keep for a command's token and TLS files.
func keepPipedFlags(cmd *cobra.Command) (err error) {
	p := pipes{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		names := func(suffix string) bool { return strings.HasSuffix(f.Name, suffix) }
		if path := f.Value.String(); slices.ContainsFunc([]string{"token-file", "key-file", "tls-cert", "tls-key", "-ca"}, names) {
			if err = errors.Join(err, p.keep(&path)); path != f.Value.String() {
				err = errors.Join(err, f.Value.Set(path))
			}
		}
	})
	return err
}
