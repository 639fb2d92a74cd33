// Package prefetch loads the state of upcoming records into the CPU caches.
//
// With many keys, throughput is limited by three dependent cache misses per record: the record itself
// (written by another core), the key's hash slot and the key's state. The CPU can overlap the misses of independent
// records, so operators touch the data of several records just before processing them, with one loop per level of
// indirection.
//
// Invariant: prefetching has no side effects, and nothing depends on the values that it reads.
package prefetch
