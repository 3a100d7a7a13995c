package log

import "golang.org/x/sys/cpu"

// appendSums appends the checksum of each chunk of data, computing three in parallel where
// possible. The access pattern of hash/crc32 defeats the prefetcher, so it is less than half as
// fast on data outside this core's cache. DESIGN.md has the gain.
func appendSums(sums []uint32, data []byte) []uint32 {
	for ; cpu.X86.HasSSE42 && len(data) >= 3*chunkBytes; data = data[3*chunkBytes:] {
		a, b, c := sumThreeSSE42((*[3 * chunkBytes]byte)(data))
		sums = append(sums, a, b, c)
	}
	return appendEachSum(sums, data)
}

//go:noescape
func sumThreeSSE42(chunks *[3 * chunkBytes]byte) (a, b, c uint32)
