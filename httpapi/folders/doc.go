// Package folders serves /v1/streams: everything that concerns the streams below a prefix.
//
//	folders.go     Config, the handler of GET, and its permissions
//	query.go       the parameters
//	position.go    the position of the next page, which can be encrypted
//	ranges.go      the names that a client may read
//	list.go        one page of a listing
//	labels.go      the labels of an entry, and the filter for them
//	details.go     one stream
//	usage.go       the sizes of folders, and their quotas
//	follow.go      a listing and its changes as events
//	delete.go      the deletion and the erase of a folder
//	block.go       the block that a deletion can leave
//	block_list.go  the list of these blocks
package folders
