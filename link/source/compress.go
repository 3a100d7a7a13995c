package source

import (
	"net/http"

	"github.com/understudy-mq/understudy/link/internal/duplex"
)

func asksForCompression(r *http.Request) bool {
	return r.Header.Get(duplex.CompressionHeader) == duplex.Zstd
}

// compressing compresses the ranges that next serves, for callers that ask for compression.
func compressing(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !asksForCompression(r) {
			next(w, r)
			return
		}
		c := &compressedRange{ResponseWriter: w}
		next(c, r)
		if c.out != nil {
			_ = c.out.Close() // the client detects a truncated range by its length
		}
	}
}

// compressedRange compresses the body of a response with the status Partial Content.
type compressedRange struct {
	http.ResponseWriter
	out duplex.Compressor // nil for other responses
}

func (c *compressedRange) WriteHeader(status int) {
	if status == http.StatusPartialContent {
		if out, err := duplex.Compress(c.ResponseWriter); err == nil {
			c.out = out
			c.Header().Del("Content-Length")
			c.Header().Set(duplex.CompressionHeader, duplex.Zstd)
		}
	}
	c.ResponseWriter.WriteHeader(status)
}

func (c *compressedRange) Write(b []byte) (int, error) {
	if c.out == nil {
		return c.ResponseWriter.Write(b)
	}
	return c.out.Write(b)
}
