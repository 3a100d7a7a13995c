package streams

import "slices"

// Overlong returns the paths of the files that may have bytes after their stream's end, which its next
// messages overwrite. Only the writer goroutine may call it.
func (s *Set) Overlong() (paths []string) {
	for _, x := range s.streams {
		f := x.last()
		if f == nil {
			continue
		}
		if info, err := s.fs.Stat(x.path(f)); err != nil || info.Size() > f.bytes {
			paths = append(paths, x.path(f))
		}
	}
	slices.Sort(paths)
	return paths
}
