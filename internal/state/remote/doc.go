// Package remote uploads checkpoints to an object store and restores them from it, so that a job survives the loss
// of its machine.
//
// It sits between package checkpoint and the runner, and treats checkpoint files as opaque. It starts no goroutines
// and reads no clock: the caller decides when to upload and when to retry.
//
// # The prefix
//
// A URL names a bucket and a prefix, which holds one job's sequence of checkpoints:
//
//	MILLRACE                              a random ID of the sequence
//	claims/000000000003                   a fencing token; the highest claim owns the prefix
//	objects/000000000003/<sha-256>        a file uploaded under claim 3
//	checkpoints/000000000003-000000000007 the file list of checkpoint 7, uploaded under claim 3
//
// Uploads are incremental: files that the newest checkpoint already has are referenced by name, not uploaded again.
//
// # Invariants
//
// A checkpoint's file list is written atomically after all its files, and deleted before any of them. Files that no
// retained list names are deleted. A process may therefore crash at any point.
//
// Two processes never create the same claim. A process that takes over creates its claim before looking for the newest
// checkpoint. After writing a file list, an uploader checks that its claim is still the highest; if so, the next owner
// will see that file list or a newer one. Before deleting files, a process lists them and then checks the claims, so it
// deletes only files that were uploaded before any newer claim was created. It keeps the files of the checkpoint that
// is newest at that time, because a new owner relies only on those files.
//
// An object counts as missing only if a listing lacks it. An object that cannot be read is neither skipped nor
// deleted.
//
// A state directory records the claims that its processes created. If the highest claim is not among them, the
// directory is a copy or was superseded by another machine, and its job must stop uploading.
package remote
