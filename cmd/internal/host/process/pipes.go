package process

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// pipeBytesMax limits what is read from one pipe. It equals the limit for definitions.
const pipeBytesMax = 64 << 20

// Pipes makes settings that name a pipe usable. Passwords, tokens, certificates and definitions are
// read more than once, but a pipe is empty after the first time. So each pipe is read once into a
// file in memory, which lasts as long as the process. The map holds those files' paths by the
// pipes'.
type Pipes map[string]string

// bufferOne replaces *path by that of a file in memory if it names a pipe or a device.
func (p Pipes) bufferOne(path *string) error {
	if p[*path] == "" {
		info, err := os.Stat(*path)
		if err != nil || info.Mode()&(os.ModeNamedPipe|os.ModeCharDevice) == 0 {
			return nil // the file's reader reports any error
		}
		if p[*path], err = copyToMemory(*path); err != nil {
			return fmt.Errorf("read %s: %w", *path, err)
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

// Buffer calls keep for each path.
func (p Pipes) Buffer(paths ...*string) (err error) {
	for _, path := range paths {
		err = errors.Join(err, p.bufferOne(path))
	}
	return err
}
