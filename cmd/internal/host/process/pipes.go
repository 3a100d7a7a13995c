package process

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// pipeBytesMax limits what is read from one pipe. It equals the limit for definitions.
const pipeBytesMax = 64 << 20

// Pipes lets a setting name a pipe instead of a file. Passwords, tokens, certificates and
// definitions are read more than once, but a pipe is empty after the first time. So each pipe is
// copied to an in-memory file, which lasts as long as the process. The map leads from the pipe's
// path to the copy's path.
type Pipes map[string]string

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

// Buffer replaces each path that names a pipe or a character device by the path of an in-memory
// copy of its content.
func (p Pipes) Buffer(paths ...*string) (err error) {
	for _, path := range paths {
		err = errors.Join(err, p.bufferOne(path))
	}
	return err
}
