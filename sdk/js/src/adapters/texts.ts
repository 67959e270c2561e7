// The texts for users that several adapters share.

export const incompleteText = "The answer is incomplete, because its writer has failed. Ask again."
export const blockedText = "These chats have been deleted, and new ones are blocked for a while."
