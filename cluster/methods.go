package cluster

import "mainstem/cluster/consensus"

// The methods of requests between nodes. The methods up to consensus.MethodsMax belong to package
// consensus. Add new methods at the end.
const (
	methodReport                byte = consensus.MethodsMax + 1 + iota // report → report
	methodJoin                                                         // joinRequest → joinResponse
	methodBootstrapVote                                                // bootstrapRequest →
	methodWithdrawBootstrapVote                                        // bootstrapRequest →
	methodRemove                                                       // adminRequest →
	methodTransfer                                                     // adminRequest →
	methodRemovalNotice                                                // removalNotice →
	methodDescribe                                                     // topic → see Config.Describe
	methodJoinAsReadReplica                                            // joinRequest → joinResponse
	methodFarewell                                                     // farewell →
	methodEcho                                                         // bytes → the same bytes
)

// admissionMethods are available to nodes that are not members.
var admissionMethods = map[byte]bool{
	methodJoin: true, methodJoinAsReadReplica: true, methodBootstrapVote: true, methodWithdrawBootstrapVote: true,
}
