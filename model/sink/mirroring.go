package sink

// A Mirroring sink replicates a table to an external system from its changelog. Consumers apply the changes by key,
// as upserts and deletes.
//
// If several rows may share a key, the deletion of one of them is followed by an update that rewrites the remaining
// row. That update has equal old and new values.
//
// The changes of a key must stay in order, so a [Sharded] mirroring sink must request 0 or 1 shards.
type Mirroring interface{ Mirrors() }
