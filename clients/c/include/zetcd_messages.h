/* Made by tools/messages.py from protocol/schema.json: do not edit. */
/* clang-format off */
#ifndef ZETCD_MESSAGES_H
#define ZETCD_MESSAGES_H

/** Names a message where several are possible. */
enum zetcd_tag {
    ZETCD_FENCE_REQUEST = 18,
    ZETCD_FENCE_RESPONSE = 82,
    ZETCD_RANGE_REQUEST = 1,
    ZETCD_RANGE_RESPONSE = 64,
    ZETCD_PUT_REQUEST = 2,
    ZETCD_PUT_RESPONSE = 65,
    ZETCD_PUT_TTL_REQUEST = 6,
    ZETCD_PUT_TTL_RESPONSE = 70,
    ZETCD_DELETE_RANGE_REQUEST = 3,
    ZETCD_DELETE_RANGE_RESPONSE = 66,
    ZETCD_TXN_REQUEST = 4,
    ZETCD_TXN_RESPONSE = 67,
    ZETCD_COMPACTION_REQUEST = 5,
    ZETCD_COMPACTION_RESPONSE = 68,
    ZETCD_LEASE_GRANT_REQUEST = 10,
    ZETCD_LEASE_GRANT_RESPONSE = 74,
    ZETCD_LEASE_REVOKE_REQUEST = 11,
    ZETCD_LEASE_REVOKE_RESPONSE = 75,
    ZETCD_LEASE_KEEP_ALIVE_REQUEST = 12,
    ZETCD_LEASE_KEEP_ALIVE_RESPONSE = 76,
    ZETCD_LEASE_TIME_TO_LIVE_REQUEST = 13,
    ZETCD_LEASE_TIME_TO_LIVE_RESPONSE = 77,
    ZETCD_LEASE_LEASES_REQUEST = 14,
    ZETCD_LEASE_LEASES_RESPONSE = 78,
    ZETCD_WATCH_CREATE_REQUEST = 20,
    ZETCD_WATCH_RESPONSE = 84,
    ZETCD_MEMBER_LIST_REQUEST = 30,
    ZETCD_MEMBER_LIST_RESPONSE = 94,
    ZETCD_MEMBER_ADD_REQUEST = 40,
    ZETCD_MEMBER_ADD_RESPONSE = 104,
    ZETCD_MEMBER_REMOVE_REQUEST = 41,
    ZETCD_MEMBER_REMOVE_RESPONSE = 105,
    ZETCD_MEMBER_UPDATE_REQUEST = 42,
    ZETCD_MEMBER_UPDATE_RESPONSE = 106,
    ZETCD_MEMBER_PROMOTE_REQUEST = 43,
    ZETCD_MEMBER_PROMOTE_RESPONSE = 107,
    ZETCD_STATUS_REQUEST = 31,
    ZETCD_STATUS_RESPONSE = 95,
    ZETCD_HEALTH_REQUEST = 17,
    ZETCD_HEALTH_RESPONSE = 81,
    ZETCD_TOP_REQUEST = 56,
    ZETCD_TOP_RESPONSE = 83,
    ZETCD_OVERVIEW_REQUEST = 60,
    ZETCD_OVERVIEW_RESPONSE = 85,
    ZETCD_CHILDREN_REQUEST = 61,
    ZETCD_CHILDREN_RESPONSE = 86,
    ZETCD_HISTORY_REQUEST = 62,
    ZETCD_HISTORY_RESPONSE = 87,
    ZETCD_SIZES_REQUEST = 57,
    ZETCD_SIZES_RESPONSE = 79,
    ZETCD_SEARCH_REQUEST = 58,
    ZETCD_SEARCH_RESPONSE = 80,
    ZETCD_LEASE_PAGE_REQUEST = 63,
    ZETCD_LEASE_PAGE_RESPONSE = 88,
    ZETCD_HASH_KV_REQUEST = 32,
    ZETCD_HASH_KV_RESPONSE = 96,
    ZETCD_MOVE_LEADER_REQUEST = 33,
    ZETCD_MOVE_LEADER_RESPONSE = 97,
    ZETCD_DOWNGRADE_REQUEST = 44,
    ZETCD_DOWNGRADE_RESPONSE = 108,
    ZETCD_ALARM_REQUEST = 35,
    ZETCD_ALARM_RESPONSE = 98,
    ZETCD_DEFRAGMENT_REQUEST = 46,
    ZETCD_DEFRAGMENT_RESPONSE = 110,
    ZETCD_SNAPSHOT_READ_REQUEST = 47,
    ZETCD_SNAPSHOT_READ_RESPONSE = 111,
    ZETCD_AUTH_ENABLE_REQUEST = 36,
    ZETCD_AUTH_ENABLE_RESPONSE = 100,
    ZETCD_AUTH_DISABLE_REQUEST = 37,
    ZETCD_AUTH_DISABLE_RESPONSE = 101,
    ZETCD_AUTH_STATUS_REQUEST = 38,
    ZETCD_AUTH_STATUS_RESPONSE = 102,
    ZETCD_AUTHENTICATE_REQUEST = 39,
    ZETCD_AUTHENTICATE_RESPONSE = 103,
    ZETCD_USER_ADD_REQUEST = 48,
    ZETCD_USER_ADD_RESPONSE = 112,
    ZETCD_USER_GET_REQUEST = 49,
    ZETCD_USER_GET_RESPONSE = 113,
    ZETCD_USER_LIST_REQUEST = 50,
    ZETCD_USER_LIST_RESPONSE = 114,
    ZETCD_USER_DELETE_REQUEST = 51,
    ZETCD_USER_DELETE_RESPONSE = 115,
    ZETCD_USER_CHANGE_PASSWORD_REQUEST = 52,
    ZETCD_USER_CHANGE_PASSWORD_RESPONSE = 116,
    ZETCD_USER_GRANT_ROLE_REQUEST = 53,
    ZETCD_USER_GRANT_ROLE_RESPONSE = 117,
    ZETCD_USER_REVOKE_ROLE_REQUEST = 54,
    ZETCD_USER_REVOKE_ROLE_RESPONSE = 118,
    ZETCD_ROLE_ADD_REQUEST = 25,
    ZETCD_ROLE_ADD_RESPONSE = 89,
    ZETCD_ROLE_GET_REQUEST = 26,
    ZETCD_ROLE_GET_RESPONSE = 90,
    ZETCD_ROLE_LIST_REQUEST = 27,
    ZETCD_ROLE_LIST_RESPONSE = 91,
    ZETCD_ROLE_DELETE_REQUEST = 28,
    ZETCD_ROLE_DELETE_RESPONSE = 92,
    ZETCD_ROLE_GRANT_PERMISSION_REQUEST = 29,
    ZETCD_ROLE_GRANT_PERMISSION_RESPONSE = 93,
    ZETCD_ROLE_REVOKE_PERMISSION_REQUEST = 55,
    ZETCD_ROLE_REVOKE_PERMISSION_RESPONSE = 119,
    ZETCD_LIMIT_SET_REQUEST = 7,
    ZETCD_LIMIT_SET_RESPONSE = 71,
    ZETCD_LIMIT_LIST_REQUEST = 8,
    ZETCD_LIMIT_LIST_RESPONSE = 72,
};

/** Numbers of the server's errors: zetcd_error.number. */
enum zetcd_error_number {
    ZETCD_ERROR_EMPTY_KEY = 1,
    ZETCD_ERROR_KEY_NOT_FOUND = 2,
    ZETCD_ERROR_VALUE_PROVIDED = 3,
    ZETCD_ERROR_LEASE_PROVIDED = 4,
    ZETCD_ERROR_TOO_MANY_OPS = 5,
    ZETCD_ERROR_DUPLICATE_KEY = 6,
    ZETCD_ERROR_INVALID_CLIENT_API_VERSION = 7,
    ZETCD_ERROR_INVALID_SORT_OPTION = 8,
    ZETCD_ERROR_COMPACTED = 9,
    ZETCD_ERROR_FUTURE_REV = 10,
    ZETCD_ERROR_NO_SPACE = 11,
    ZETCD_ERROR_LEASE_NOT_FOUND = 12,
    ZETCD_ERROR_LEASE_EXIST = 13,
    ZETCD_ERROR_LEASE_TTL_TOO_LARGE = 14,
    ZETCD_ERROR_WATCH_CANCELED = 15,
    ZETCD_ERROR_MEMBER_EXIST = 16,
    ZETCD_ERROR_PEER_URL_EXIST = 17,
    ZETCD_ERROR_MEMBER_NOT_ENOUGH_STARTED = 18,
    ZETCD_ERROR_MEMBER_BAD_UR_LS = 19,
    ZETCD_ERROR_MEMBER_NOT_FOUND = 20,
    ZETCD_ERROR_MEMBER_NOT_LEARNER = 21,
    ZETCD_ERROR_LEARNER_NOT_READY = 22,
    ZETCD_ERROR_TOO_MANY_LEARNERS = 23,
    ZETCD_ERROR_CLUSTER_ID_MISMATCH = 24,
    ZETCD_ERROR_REQUEST_TOO_LARGE = 25,
    ZETCD_ERROR_REQUEST_TOO_MANY_REQUESTS = 26,
    ZETCD_ERROR_ROOT_USER_NOT_EXIST = 27,
    ZETCD_ERROR_ROOT_ROLE_NOT_EXIST = 28,
    ZETCD_ERROR_USER_ALREADY_EXIST = 29,
    ZETCD_ERROR_USER_EMPTY = 30,
    ZETCD_ERROR_USER_NOT_FOUND = 31,
    ZETCD_ERROR_ROLE_ALREADY_EXIST = 32,
    ZETCD_ERROR_ROLE_NOT_FOUND = 33,
    ZETCD_ERROR_ROLE_EMPTY = 34,
    ZETCD_ERROR_AUTH_FAILED = 35,
    ZETCD_ERROR_PERMISSION_NOT_GIVEN = 36,
    ZETCD_ERROR_PERMISSION_DENIED = 37,
    ZETCD_ERROR_ROLE_NOT_GRANTED = 38,
    ZETCD_ERROR_PERMISSION_NOT_GRANTED = 39,
    ZETCD_ERROR_AUTH_NOT_ENABLED = 40,
    ZETCD_ERROR_INVALID_AUTH_TOKEN = 41,
    ZETCD_ERROR_INVALID_AUTH_MGMT = 42,
    ZETCD_ERROR_AUTH_OLD_REVISION = 43,
    ZETCD_ERROR_NO_LEADER = 44,
    ZETCD_ERROR_NOT_LEADER = 45,
    ZETCD_ERROR_LEADER_CHANGED = 46,
    ZETCD_ERROR_NOT_CAPABLE = 47,
    ZETCD_ERROR_STOPPED = 48,
    ZETCD_ERROR_TIMEOUT = 49,
    ZETCD_ERROR_TIMEOUT_DUE_TO_LEADER_FAIL = 50,
    ZETCD_ERROR_TIMEOUT_DUE_TO_CONNECTION_LOST = 51,
    ZETCD_ERROR_TIMEOUT_WAIT_APPLIED_INDEX = 52,
    ZETCD_ERROR_UNHEALTHY = 53,
    ZETCD_ERROR_CORRUPT = 54,
    ZETCD_ERROR_NOT_SUPPORTED_FOR_LEARNER = 55,
    ZETCD_ERROR_BAD_LEADER_TRANSFEREE = 56,
    ZETCD_ERROR_WRONG_DOWNGRADE_VERSION_FORMAT = 57,
    ZETCD_ERROR_INVALID_DOWNGRADE_TARGET_VERSION = 58,
    ZETCD_ERROR_CLUSTER_VERSION_UNAVAILABLE = 59,
    ZETCD_ERROR_DOWNGRADE_IN_PROCESS = 60,
    ZETCD_ERROR_NO_INFLIGHT_DOWNGRADE = 61,
    ZETCD_ERROR_CANCELED = 62,
    ZETCD_ERROR_DEADLINE_EXCEEDED = 63,
    ZETCD_ERROR_TIMEOUT_LEADER_TRANSFER = 64,
    ZETCD_ERROR_UNKNOWN_METHOD = 65,
    ZETCD_ERROR_NOT_PRIMARY_LESSOR = 66,
    ZETCD_ERROR_WATCHER_RANGE_EMPTY = 67,
    ZETCD_ERROR_WATCHER_DUPLICATE_ID = 68,
    ZETCD_ERROR_ELECTION_NO_LEADER = 69,
    ZETCD_ERROR_ELECTION_NOT_LEADER = 70,
    ZETCD_ERROR_MUTEX_SESSION_EXPIRED = 71,
    ZETCD_ERROR_LEADER_FIELD_MISSING = 72,
    ZETCD_ERROR_WAITED_FOR_LEADER = 73,
    ZETCD_ERROR_PASSWORD_TOO_LONG = 74,
    ZETCD_ERROR_TOKENS_VERIFY_ONLY = 75,
    ZETCD_ERROR_UNKNOWN_ERROR = 100,
    ZETCD_ERROR_BAD_FRAME = 101,
    ZETCD_ERROR_UNKNOWN_MESSAGE = 102,
    ZETCD_ERROR_UNSUPPORTED_VERSION = 103,
    ZETCD_ERROR_SESSION_EXPIRED = 104,
    ZETCD_ERROR_UNKNOWN_OUTCOME = 105,
    ZETCD_ERROR_NOT_IMPLEMENTED_YET = 106,
    ZETCD_ERROR_TXN_TOO_DEEP = 109,
    ZETCD_ERROR_INVALID_ARGUMENT = 110,
    ZETCD_ERROR_TOO_MANY_SESSIONS = 114,
    ZETCD_ERROR_TOO_MANY_WATCHES = 115,
    ZETCD_ERROR_DEFRAGMENT_FAILED = 140,
    ZETCD_ERROR_CORRUPT_SNAPSHOT = 141,
    ZETCD_ERROR_SNAPSHOT_UNAVAILABLE = 142,
    ZETCD_ERROR_PASSWORD_TOO_SHORT = 143,
    ZETCD_ERROR_FENCED = 165,
    ZETCD_ERROR_LIMIT_REACHED = 170,
    ZETCD_ERROR_RATE_LIMITED = 171,
    ZETCD_ERROR_IS_STANDBY = 190,
    ZETCD_ERROR_HELD_FOR_CUTOVER = 191,
    ZETCD_ERROR_UNFIT_TRANSFEREE = 192,
    ZETCD_ERROR_KEY_HIDDEN = 193,
};

/** The sort order for range results. NONE is treated as ASCEND if the sort target is not KEY. */
enum zetcd_sort_order {
    ZETCD_SORT_ORDER_NONE = 0,
    ZETCD_SORT_ORDER_ASCEND = 1,
    ZETCD_SORT_ORDER_DESCEND = 2,
};

/** The field by which range results are sorted. */
enum zetcd_sort_target {
    ZETCD_SORT_TARGET_KEY = 0,
    ZETCD_SORT_TARGET_VERSION = 1,
    ZETCD_SORT_TARGET_CREATE = 2,
    ZETCD_SORT_TARGET_MOD = 3,
    ZETCD_SORT_TARGET_VALUE = 4,
};

/** The operator used in a comparison. */
enum zetcd_compare_result {
    ZETCD_COMPARE_RESULT_EQUAL = 0,
    ZETCD_COMPARE_RESULT_GREATER = 1,
    ZETCD_COMPARE_RESULT_LESS = 2,
    ZETCD_COMPARE_RESULT_NOT_EQUAL = 3,
};

/** The field of a key that a comparison tests. */
enum zetcd_compare_target {
    ZETCD_COMPARE_TARGET_VERSION = 0,
    ZETCD_COMPARE_TARGET_CREATE = 1,
    ZETCD_COMPARE_TARGET_MOD = 2,
    ZETCD_COMPARE_TARGET_VALUE = 3,
    ZETCD_COMPARE_TARGET_LEASE = 4,
};

/** The type of change made to a key. */
enum zetcd_event_type {
    ZETCD_EVENT_TYPE_PUT = 0,
    ZETCD_EVENT_TYPE_DELETE = 1,
};

/** A filter that excludes one type of event from a watch. */
enum zetcd_watch_filter {
    ZETCD_WATCH_FILTER_NOPUT = 0,
    ZETCD_WATCH_FILTER_NODELETE = 1,
};

/** The operation that an AlarmRequest performs. */
enum zetcd_alarm_action {
    ZETCD_ALARM_ACTION_GET = 0,
    ZETCD_ALARM_ACTION_ACTIVATE = 1,
    ZETCD_ALARM_ACTION_DEACTIVATE = 2,
};

/**
 * The condition that an alarm reports. While an alarm is active for any member, its restrictions
 * apply to the entire cluster.
 */
enum zetcd_alarm_type {
    ZETCD_ALARM_TYPE_NONE = 0,
    ZETCD_ALARM_TYPE_NOSPACE = 1,
    ZETCD_ALARM_TYPE_CORRUPT = 2,
};

/** The operation that a DowngradeRequest performs. */
enum zetcd_downgrade_action {
    ZETCD_DOWNGRADE_ACTION_VALIDATE = 0,
    ZETCD_DOWNGRADE_ACTION_ENABLE = 1,
    ZETCD_DOWNGRADE_ACTION_CANCEL = 2,
};

/** The type of access that a permission grants. */
enum zetcd_permission_type {
    ZETCD_PERMISSION_TYPE_READ = 0,
    ZETCD_PERMISSION_TYPE_WRITE = 1,
    ZETCD_PERMISSION_TYPE_READWRITE = 2,
};

typedef struct zetcd_fence_request zetcd_fence_request;
typedef struct zetcd_fence_response zetcd_fence_response;
typedef struct zetcd_key_value zetcd_key_value;
typedef struct zetcd_response_header zetcd_response_header;
typedef struct zetcd_range_request zetcd_range_request;
typedef struct zetcd_range_response zetcd_range_response;
typedef struct zetcd_put_request zetcd_put_request;
typedef struct zetcd_put_response zetcd_put_response;
typedef struct zetcd_put_ttl_request zetcd_put_ttl_request;
typedef struct zetcd_put_ttl_response zetcd_put_ttl_response;
typedef struct zetcd_delete_range_request zetcd_delete_range_request;
typedef struct zetcd_delete_range_response zetcd_delete_range_response;
typedef struct zetcd_compare zetcd_compare;
typedef struct zetcd_txn_request zetcd_txn_request;
typedef struct zetcd_txn_response zetcd_txn_response;
typedef struct zetcd_compaction_request zetcd_compaction_request;
typedef struct zetcd_compaction_response zetcd_compaction_response;
typedef struct zetcd_lease_grant_request zetcd_lease_grant_request;
typedef struct zetcd_lease_grant_response zetcd_lease_grant_response;
typedef struct zetcd_lease_revoke_request zetcd_lease_revoke_request;
typedef struct zetcd_lease_revoke_response zetcd_lease_revoke_response;
typedef struct zetcd_lease_keep_alive_request zetcd_lease_keep_alive_request;
typedef struct zetcd_lease_keep_alive_response zetcd_lease_keep_alive_response;
typedef struct zetcd_lease_time_to_live_request zetcd_lease_time_to_live_request;
typedef struct zetcd_lease_time_to_live_response zetcd_lease_time_to_live_response;
typedef struct zetcd_lease_leases_request zetcd_lease_leases_request;
typedef struct zetcd_lease_leases_response zetcd_lease_leases_response;
typedef struct zetcd_watch_create_request zetcd_watch_create_request;
typedef struct zetcd_watch_response zetcd_watch_response;
typedef struct zetcd_event zetcd_event;
typedef struct zetcd_member zetcd_member;
typedef struct zetcd_member_list_request zetcd_member_list_request;
typedef struct zetcd_member_list_response zetcd_member_list_response;
typedef struct zetcd_member_add_request zetcd_member_add_request;
typedef struct zetcd_member_add_response zetcd_member_add_response;
typedef struct zetcd_member_remove_request zetcd_member_remove_request;
typedef struct zetcd_member_remove_response zetcd_member_remove_response;
typedef struct zetcd_member_update_request zetcd_member_update_request;
typedef struct zetcd_member_update_response zetcd_member_update_response;
typedef struct zetcd_member_promote_request zetcd_member_promote_request;
typedef struct zetcd_member_promote_response zetcd_member_promote_response;
typedef struct zetcd_status_request zetcd_status_request;
typedef struct zetcd_status_response zetcd_status_response;
typedef struct zetcd_health_request zetcd_health_request;
typedef struct zetcd_health_response zetcd_health_response;
typedef struct zetcd_top_request zetcd_top_request;
typedef struct zetcd_top_response zetcd_top_response;
typedef struct zetcd_overview_request zetcd_overview_request;
typedef struct zetcd_overview_response zetcd_overview_response;
typedef struct zetcd_children_request zetcd_children_request;
typedef struct zetcd_child zetcd_child;
typedef struct zetcd_children_response zetcd_children_response;
typedef struct zetcd_history_request zetcd_history_request;
typedef struct zetcd_key_change zetcd_key_change;
typedef struct zetcd_history_response zetcd_history_response;
typedef struct zetcd_sizes_request zetcd_sizes_request;
typedef struct zetcd_child_size zetcd_child_size;
typedef struct zetcd_sizes_response zetcd_sizes_response;
typedef struct zetcd_search_request zetcd_search_request;
typedef struct zetcd_found_key zetcd_found_key;
typedef struct zetcd_search_response zetcd_search_response;
typedef struct zetcd_lease_page_request zetcd_lease_page_request;
typedef struct zetcd_listed_lease zetcd_listed_lease;
typedef struct zetcd_lease_page_response zetcd_lease_page_response;
typedef struct zetcd_hash_kv_request zetcd_hash_kv_request;
typedef struct zetcd_hash_kv_response zetcd_hash_kv_response;
typedef struct zetcd_move_leader_request zetcd_move_leader_request;
typedef struct zetcd_move_leader_response zetcd_move_leader_response;
typedef struct zetcd_downgrade_request zetcd_downgrade_request;
typedef struct zetcd_downgrade_response zetcd_downgrade_response;
typedef struct zetcd_alarm_request zetcd_alarm_request;
typedef struct zetcd_alarm_response zetcd_alarm_response;
typedef struct zetcd_defragment_request zetcd_defragment_request;
typedef struct zetcd_defragment_response zetcd_defragment_response;
typedef struct zetcd_snapshot_read_request zetcd_snapshot_read_request;
typedef struct zetcd_snapshot_read_response zetcd_snapshot_read_response;
typedef struct zetcd_alarm_member zetcd_alarm_member;
typedef struct zetcd_auth_enable_request zetcd_auth_enable_request;
typedef struct zetcd_auth_enable_response zetcd_auth_enable_response;
typedef struct zetcd_auth_disable_request zetcd_auth_disable_request;
typedef struct zetcd_auth_disable_response zetcd_auth_disable_response;
typedef struct zetcd_auth_status_request zetcd_auth_status_request;
typedef struct zetcd_auth_status_response zetcd_auth_status_response;
typedef struct zetcd_authenticate_request zetcd_authenticate_request;
typedef struct zetcd_authenticate_response zetcd_authenticate_response;
typedef struct zetcd_user_add_request zetcd_user_add_request;
typedef struct zetcd_user_add_response zetcd_user_add_response;
typedef struct zetcd_user_get_request zetcd_user_get_request;
typedef struct zetcd_user_get_response zetcd_user_get_response;
typedef struct zetcd_user_list_request zetcd_user_list_request;
typedef struct zetcd_user_list_response zetcd_user_list_response;
typedef struct zetcd_user_delete_request zetcd_user_delete_request;
typedef struct zetcd_user_delete_response zetcd_user_delete_response;
typedef struct zetcd_user_change_password_request zetcd_user_change_password_request;
typedef struct zetcd_user_change_password_response zetcd_user_change_password_response;
typedef struct zetcd_user_grant_role_request zetcd_user_grant_role_request;
typedef struct zetcd_user_grant_role_response zetcd_user_grant_role_response;
typedef struct zetcd_user_revoke_role_request zetcd_user_revoke_role_request;
typedef struct zetcd_user_revoke_role_response zetcd_user_revoke_role_response;
typedef struct zetcd_role_add_request zetcd_role_add_request;
typedef struct zetcd_role_add_response zetcd_role_add_response;
typedef struct zetcd_role_get_request zetcd_role_get_request;
typedef struct zetcd_role_get_response zetcd_role_get_response;
typedef struct zetcd_role_list_request zetcd_role_list_request;
typedef struct zetcd_role_list_response zetcd_role_list_response;
typedef struct zetcd_role_delete_request zetcd_role_delete_request;
typedef struct zetcd_role_delete_response zetcd_role_delete_response;
typedef struct zetcd_role_grant_permission_request zetcd_role_grant_permission_request;
typedef struct zetcd_role_grant_permission_response zetcd_role_grant_permission_response;
typedef struct zetcd_role_revoke_permission_request zetcd_role_revoke_permission_request;
typedef struct zetcd_role_revoke_permission_response zetcd_role_revoke_permission_response;
typedef struct zetcd_permission zetcd_permission;
typedef struct zetcd_limit_set_request zetcd_limit_set_request;
typedef struct zetcd_limit_set_response zetcd_limit_set_response;
typedef struct zetcd_limit_list_request zetcd_limit_list_request;
typedef struct zetcd_limit_list_response zetcd_limit_list_response;
typedef struct zetcd_limit zetcd_limit;
typedef struct zetcd_limit_use zetcd_limit_use;

/**
 * Prevents a session's outstanding writes, up to a given request id, from being executed later.
 */
struct zetcd_fence_request {
    /** The secret from the WELCOME frame of the session that sent the writes. */
    zetcd_bytes fence_secret;
    /** The highest request id to fence. All writes with lower ids are also fenced. */
    uint64_t last_id;
    /**
     * If nonzero, the response reports which writes with ids from first_id to last_id were
     * executed.
     */
    uint64_t first_id;
    /**
     * A revision from a response header that the session received before it sent request first_id,
     * or 0 if there is none. Used only with first_id.
     */
    int64_t revision;
};

/**
 * The store revision and Raft term at the time of a response. The cluster id and member id are
 * provided in the session's WELCOME frame.
 */
struct zetcd_response_header {
    /**
     * The current store revision or, if the request made a change, the revision of that change.
     */
    int64_t revision;
    /** The responding member's Raft term. */
    int64_t raft_term;
};

/**
 * The response to a FenceRequest. It guarantees that each fenced write either has already been
 * executed or never will be.
 */
struct zetcd_fence_response {
    /** The response header. */
    zetcd_response_header header;
    /**
     * Whether the executed list is complete. False if the list was not requested or the member's
     * records do not go back far enough.
     */
    bool is_known;
    /** The request ids of the writes that were executed successfully, in ascending order. */
    const uint64_t *executed;
    size_t executed_count;
};

/** A key-value pair as of a particular revision. */
struct zetcd_key_value {
    /** The key, which can be any non-empty byte string. */
    zetcd_bytes key;
    /** The revision at which the key was created. */
    int64_t create_revision;
    /** The revision at which the key was last modified. */
    int64_t mod_revision;
    /**
     * The number of times the key has been written since it was created, starting at 1. A
     * tombstone has version 0.
     */
    int64_t version;
    /** The value, which can be any byte string. */
    zetcd_bytes value;
    /** The id of the lease that the key is attached to, or 0 if it has no lease. */
    int64_t lease;
};

/** Reads a single key or all keys in the range [key, range_end). */
struct zetcd_range_request {
    /** The key to read, or the first key in the range. */
    zetcd_bytes key;
    /**
     * The exclusive end of the range. Leave it empty to select only key, or use a single zero byte
     * to select all keys from key onward. See "Put and get" in the specification.
     */
    zetcd_bytes range_end;
    /** The maximum number of keys to return. If 0 or negative, there is no limit. */
    int64_t limit;
    /** The revision to read at. If 0 or negative, the current revision is used. */
    int64_t revision;
    /**
     * The order in which to sort the results. An unknown value fails with etcdserver: invalid sort
     * option. A zetcd_sort_order.
     */
    int64_t sort_order;
    /**
     * The field to sort the results by. An unknown value fails with etcdserver: invalid sort
     * option. A zetcd_sort_target.
     */
    int64_t sort_target;
    /**
     * If true, the member reads from its local store without contacting a quorum, so the result
     * may be stale.
     */
    bool serializable;
    /** If true, keys are returned without their values. */
    bool keys_only;
    /** If true, only count is returned. */
    bool count_only;
    /** The inclusive lower bound on the mod revision of returned keys, or 0 for no bound. */
    int64_t min_mod_revision;
    /** The inclusive upper bound on the mod revision of returned keys, or 0 for no bound. */
    int64_t max_mod_revision;
    /** The inclusive lower bound on the create revision of returned keys, or 0 for no bound. */
    int64_t min_create_revision;
    /** The inclusive upper bound on the create revision of returned keys, or 0 for no bound. */
    int64_t max_create_revision;
};

/** The response to a RangeRequest. */
struct zetcd_range_response {
    /** The response header. */
    zetcd_response_header header;
    /**
     * The matching key-value pairs. In a PARTIAL frame, this contains the next batch of results.
     */
    const zetcd_key_value *kvs;
    size_t kvs_count;
    /** Whether the results were truncated by limit. */
    bool more;
    /** The total number of keys in the range, regardless of the limit and revision filters. */
    int64_t count;
};

/** Writes a single key. */
struct zetcd_put_request {
    /** The key to write. Must not be empty. */
    zetcd_bytes key;
    /** The new value. */
    zetcd_bytes value;
    /** The id of the lease to attach the key to, or 0 for no lease. */
    int64_t lease;
    /** If true, the response includes the previous key-value pair. */
    bool prev_kv;
    /** If true, the key keeps its current value. The key must exist, and value must be empty. */
    bool ignore_value;
    /** If true, the key keeps its current lease. The key must exist, and lease must be 0. */
    bool ignore_lease;
};

/** The response to a PutRequest. */
struct zetcd_put_response {
    /** The response header. */
    zetcd_response_header header;
    /** The previous key-value pair, if it was requested and the key existed. */
    const zetcd_key_value *prev_kv;
};

/**
 * Writes a single key and attaches it to its own lease. See "Puts with a time to live" in the
 * specification.
 */
struct zetcd_put_ttl_request {
    /** The key to write. Must not be empty. */
    zetcd_bytes key;
    /** The new value. */
    zetcd_bytes value;
    /**
     * The requested TTL in seconds, which must be at least 1. A value below the server's minimum
     * TTL is silently raised to that minimum.
     */
    int64_t ttl;
    /** If true, the response includes the previous key-value pair. */
    bool prev_kv;
    /** If true, the key keeps its current value. The key must exist, and value must be empty. */
    bool ignore_value;
    /** The id to use for the lease, or 0 to let the server choose one. */
    int64_t id;
};

/** The response to a PutTTLRequest. */
struct zetcd_put_ttl_response {
    /** The response header. */
    zetcd_response_header header;
    /** The id of the key's lease. */
    int64_t id;
    /** The TTL that was actually granted, in seconds. */
    int64_t ttl;
    /** The previous key-value pair, if it was requested and the key existed. */
    const zetcd_key_value *prev_kv;
};

/** Deletes a single key or a range of keys. */
struct zetcd_delete_range_request {
    /** The key to delete, or the first key in the range. */
    zetcd_bytes key;
    /** The exclusive end of the range, with the same conventions as in RangeRequest. */
    zetcd_bytes range_end;
    /** If true, the response includes the deleted key-value pairs. */
    bool prev_kv;
};

/** The response to a DeleteRangeRequest. */
struct zetcd_delete_range_response {
    /** The response header. */
    zetcd_response_header header;
    /** The number of keys deleted. If it is 0, no new revision was created. */
    int64_t deleted;
    /** The deleted key-value pairs, if they were requested. */
    const zetcd_key_value *prev_kvs;
    size_t prev_kvs_count;
};

/** A condition in a transaction. */
struct zetcd_compare {
    /**
     * The comparison operator. The key's field is the left-hand side, and operand is the right-
     * hand side. A zetcd_compare_result.
     */
    int64_t result;
    /** The field to compare. A zetcd_compare_target. */
    int64_t target;
    /** The key to test. Must not be empty. */
    zetcd_bytes key;
    /** The value to compare against: bin if the target is VALUE, and an integer otherwise. */
    zetcd_operand operand;
    /**
     * The exclusive end of a range to test. If set, the condition must be true for every key in
     * the range.
     */
    zetcd_bytes range_end;
};

/**
 * Atomically evaluates a list of conditions and executes one of two lists of operations, depending
 * on the result.
 */
struct zetcd_txn_request {
    /**
     * The conditions that must all be true for success to run. They are evaluated before any
     * operation is executed.
     */
    const zetcd_compare *compare;
    size_t compare_count;
    /**
     * The operations to execute if all conditions are true. Each is encoded as a tagged message.
     * One of zetcd_range_request, zetcd_put_request, zetcd_delete_range_request,
     * zetcd_txn_request.
     */
    const zetcd_any *success;
    size_t success_count;
    /**
     * The operations to execute if any condition is false. One of zetcd_range_request,
     * zetcd_put_request, zetcd_delete_range_request, zetcd_txn_request.
     */
    const zetcd_any *failure;
    size_t failure_count;
};

/**
 * The response to a TxnRequest. It contains one response for each operation in the branch that was
 * executed.
 */
struct zetcd_txn_response {
    /** The response header. */
    zetcd_response_header header;
    /** Whether all conditions were true. */
    bool succeeded;
    /**
     * The responses to the executed operations, in order. Each is encoded as a tagged message. One
     * of zetcd_range_response, zetcd_put_response, zetcd_delete_range_response,
     * zetcd_txn_response.
     */
    const zetcd_any *responses;
    size_t responses_count;
};

/** Discards the key history before a given revision. */
struct zetcd_compaction_request {
    /** The revision to compact to. It becomes the oldest revision that can be read. */
    int64_t revision;
    /**
     * If true, the server does not respond until the compacted data has been physically removed.
     */
    bool physical;
};

/** The response to a CompactionRequest. */
struct zetcd_compaction_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Creates a lease. */
struct zetcd_lease_grant_request {
    /**
     * The requested TTL in seconds. A value below the server's minimum TTL is silently raised to
     * that minimum.
     */
    int64_t ttl;
    /**
     * The id to use for the lease, or 0 to let the server choose one. The gateway chooses the id
     * before proposing the request, so all members use the same one.
     */
    int64_t id;
};

/** The response to a LeaseGrantRequest. */
struct zetcd_lease_grant_response {
    /** The response header. */
    zetcd_response_header header;
    /** The id of the new lease. */
    int64_t id;
    /** The TTL that was actually granted, in seconds. */
    int64_t ttl;
};

/** Revokes a lease and deletes all of its keys in a single revision. */
struct zetcd_lease_revoke_request {
    /** The id of the lease to revoke. */
    int64_t id;
};

/** The response to a LeaseRevokeRequest. */
struct zetcd_lease_revoke_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Renews a lease. The leader's lessor handles this request without going through the log. */
struct zetcd_lease_keep_alive_request {
    /** The id of the lease to renew. */
    int64_t id;
};

/**
 * The response to a LeaseKeepAliveRequest. A ttl of 0 means that the lease has expired, has been
 * revoked or does not exist.
 */
struct zetcd_lease_keep_alive_response {
    /** The response header. */
    zetcd_response_header header;
    /** The lease id from the request. */
    int64_t id;
    /**
     * The number of seconds until the lease expires, or 0 if it has already expired, has been
     * revoked or does not exist.
     */
    int64_t ttl;
};

/**
 * Returns a lease's remaining TTL. The leader's lessor handles this request without going through
 * the log.
 */
struct zetcd_lease_time_to_live_request {
    /** The id of the lease to look up. */
    int64_t id;
    /** If true, the response lists the keys attached to the lease. */
    bool keys;
};

/**
 * The response to a LeaseTimeToLiveRequest. A ttl of -1 means that the lease has expired or does
 * not exist.
 */
struct zetcd_lease_time_to_live_response {
    /** The response header. */
    zetcd_response_header header;
    /** The lease id from the request. */
    int64_t id;
    /** The remaining TTL in seconds, or -1 if the lease has expired or does not exist. */
    int64_t ttl;
    /**
     * The granted TTL, in seconds. Each keep-alive resets the lease's remaining time to this
     * value.
     */
    int64_t granted_ttl;
    /** The keys attached to the lease, if they were requested. */
    const zetcd_bytes *keys;
    size_t keys_count;
};

/** Lists the leases on the responding member. In zetcd, this read is linearizable. */
struct zetcd_lease_leases_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** The response to a LeaseLeasesRequest. */
struct zetcd_lease_leases_response {
    /** The response header. */
    zetcd_response_header header;
    /** The lease ids, sorted by granted TTL and then by id. */
    const int64_t *leases;
    size_t leases_count;
};

/**
 * Adds a watcher to a stream. If this is the first request on the stream, it also opens the
 * stream.
 */
struct zetcd_watch_create_request {
    /** The id of the watch stream. Must match the frame's request id. */
    uint64_t stream_id;
    /**
     * The key to watch, or the first key in the range. If empty, the range starts at the lowest
     * possible key.
     */
    zetcd_bytes key;
    /** The exclusive end of the range, with the same conventions as in RangeRequest. */
    zetcd_bytes range_end;
    /** The revision to start watching from, or 0 to start at the next revision. */
    int64_t start_revision;
    /** If true, the server sends progress notifications even when there are no events. */
    bool progress_notify;
    /** The event types to filter out. A zetcd_watch_filter. */
    const int64_t *filters;
    size_t filters_count;
    /** If true, each event includes the previous key-value pair. */
    bool prev_kv;
    /** The id to use for the watcher, or 0 to let the server choose one. */
    int64_t watch_id;
    /** If true, the server may split large responses into fragments. */
    bool fragment;
    /**
     * If true, the stream is closed when the member has no leader. See "Without a leader" in the
     * specification.
     */
    bool need_leader;
};

/** The message that the server uses for all events and notifications on a watch stream. */
struct zetcd_watch_response {
    /** The response header. */
    zetcd_response_header header;
    /**
     * The message's sequence number within the stream, starting at 1. A gap means that messages
     * were lost, in which case the client should reconnect and resume each watcher by revision.
     * See "Watch and resume" in the specification.
     */
    int64_t sequence;
    /**
     * The id of the watcher. It is -1 in a progress notification for the entire stream, and in the
     * response to a rejected create request.
     */
    int64_t watch_id;
    /** Whether this is the first response for a new watcher. */
    bool created;
    /**
     * Whether this is the final response for the watcher. If created is also set, the create
     * request was rejected.
     */
    bool canceled;
    /**
     * If nonzero, the history that the watcher needs has been compacted. A new watcher can start
     * from this revision.
     */
    int64_t compact_revision;
    /** The reason the watcher was canceled. See "Watchers" in the specification. */
    zetcd_bytes cancel_reason;
    /** Whether more fragments of the same revision will follow. */
    bool fragment;
    /** The events, in revision order. */
    const zetcd_event *events;
    size_t events_count;
};

/** A single change to a key. For a DELETE event, kv contains only key and mod_revision. */
struct zetcd_event {
    /** The type of change. A zetcd_event_type. */
    int64_t type;
    /**
     * The key-value pair after the change. For a DELETE event, only key and mod_revision are set.
     */
    zetcd_key_value kv;
    /** The key-value pair before the change, if it was requested and is still available. */
    const zetcd_key_value *prev_kv;
};

/**
 * A cluster member, equivalent to etcd's Member. Internally, this message is also stored by the
 * apply actor and used as the context of a ConfChange.
 */
struct zetcd_member {
    /** The member id, an unsigned 64-bit integer. */
    uint64_t id;
    /** The member's name. Empty until the member starts for the first time. */
    zetcd_bytes name;
    /** The URLs that other members use to connect to this member. */
    const zetcd_bytes *peer_urls;
    size_t peer_urls_count;
    /** The URLs on which the member serves the etcd API. */
    const zetcd_bytes *client_urls;
    size_t client_urls_count;
    /** Whether the member is a learner (a non-voting member). */
    bool is_learner;
    /** The URLs on which the member serves the native protocol. */
    const zetcd_bytes *native_urls;
    size_t native_urls_count;
};

/** Lists the members of the cluster. */
struct zetcd_member_list_request {
    /**
     * Whether to perform a linearizable read. If false, the member returns its local view of the
     * membership.
     */
    bool linearizable;
};

/** The response to a MemberListRequest. */
struct zetcd_member_list_response {
    /** The response header. */
    zetcd_response_header header;
    /** All members of the cluster, sorted by id. */
    const zetcd_member *members;
    size_t members_count;
};

/** Adds a member to the cluster. The new member has no name until it starts. */
struct zetcd_member_add_request {
    /**
     * Between 1 and 16 URLs that other members will use to connect to the new member. Use
     * tcp://host:port, or https:// for TLS. The http:// scheme is equivalent to tcp:// but results
     * in a different member id.
     */
    const zetcd_bytes *peer_urls;
    size_t peer_urls_count;
    /** If true, the member is added as a learner, which replicates the log but does not vote. */
    bool is_learner;
};

/**
 * The response to a MemberAddRequest. It is sent once the responding member has applied the
 * change.
 */
struct zetcd_member_add_response {
    /** The response header. As in etcd, its revision is 0. */
    zetcd_response_header header;
    /** The newly added member. */
    zetcd_member member;
    /** All members of the cluster, including the new one, sorted by id. */
    const zetcd_member *members;
    size_t members_count;
};

/** Permanently removes a member from the cluster. Its id is never reused. */
struct zetcd_member_remove_request {
    /** The id of the member to remove. */
    uint64_t id;
};

/**
 * The response to a MemberRemoveRequest. It is sent once the responding member has applied the
 * change.
 */
struct zetcd_member_remove_response {
    /** The response header. Its revision is always 0. */
    zetcd_response_header header;
    /** The remaining members, sorted by id. */
    const zetcd_member *members;
    size_t members_count;
};

/** Updates a member's peer URLs. */
struct zetcd_member_update_request {
    /** The id of the member to update. */
    uint64_t id;
    /** The new peer URLs, in the same format as in MemberAddRequest. */
    const zetcd_bytes *peer_urls;
    size_t peer_urls_count;
};

/**
 * The response to a MemberUpdateRequest. It is sent once the responding member has applied the
 * change.
 */
struct zetcd_member_update_response {
    /** The response header. Its revision is always 0. */
    zetcd_response_header header;
    /** All members of the cluster, sorted by id. */
    const zetcd_member *members;
    size_t members_count;
};

/** Promotes a learner to a voting member. The learner must have caught up with the leader. */
struct zetcd_member_promote_request {
    /** The id of the learner to promote. */
    uint64_t id;
};

/**
 * The response to a MemberPromoteRequest. It is sent once the responding member has applied the
 * change.
 */
struct zetcd_member_promote_response {
    /** The response header. Its revision is always 0. */
    zetcd_response_header header;
    /** All members of the cluster, sorted by id. */
    const zetcd_member *members;
    size_t members_count;
};

/** Returns the status of the responding member. Does not require a leader. */
struct zetcd_status_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** The response to a StatusRequest. */
struct zetcd_status_response {
    /** The response header. */
    zetcd_response_header header;
    /** The server version. */
    zetcd_bytes version;
    /** The size of the LMDB file, in bytes. */
    int64_t db_size;
    /** The leader's member id, or 0 if there is no known leader. */
    uint64_t leader;
    /** The member's Raft commit index. */
    int64_t raft_index;
    /** The member's current Raft term. */
    int64_t raft_term;
    /** The index of the last log entry that the member has applied. */
    int64_t raft_applied_index;
    /**
     * The member's current errors: etcdserver: no leader if there is no leader, and an entry such
     * as memberID:7 alarm:CORRUPT  for each active alarm.
     */
    const zetcd_bytes *errors;
    size_t errors_count;
    /** The total size of the database pages in use, in bytes. */
    int64_t db_size_in_use;
    /** Whether the member is a learner (a non-voting member). */
    bool is_learner;
    /** The storage schema version. */
    zetcd_bytes storage_version;
    /** The storage quota in bytes, or 0 if there is no quota. */
    int64_t db_size_quota;
};

/**
 * Returns the responding member's verdict on cluster health. Does not require a leader or
 * authentication.
 */
struct zetcd_health_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** The response to a HealthRequest. */
struct zetcd_health_response {
    /** The response header. */
    zetcd_response_header header;
    /** The health verdict, as a JSON object. See docs/monitoring.md for its fields. */
    zetcd_bytes verdict;
    /**
     * The members that have been removed from the cluster, sorted by id. Empty if authentication
     * is enabled and the caller has not logged in.
     */
    const zetcd_member *removed;
    size_t removed_count;
};

/**
 * Reports which clients have used the cluster in the last minute. Restricted to administrators.
 * Does not require a leader.
 */
struct zetcd_top_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** The response to a TopRequest. */
struct zetcd_top_response {
    /** The response header. */
    zetcd_response_header header;
    /** The traffic statistics, as a JSON object. See docs/monitoring.md for its fields. */
    zetcd_bytes top;
};

/**
 * Returns the responding member's health verdict, the status of each member's processes, and chart
 * data for the last hour. Does not require a leader.
 */
struct zetcd_overview_request {
    /** A Unix time in seconds. Only chart data points after this time are returned. */
    int64_t since;
};

/** The response to an OverviewRequest. */
struct zetcd_overview_response {
    /** The response header. */
    zetcd_response_header header;
    /**
     * The overview, as a JSON object. See docs/reference/etcd-compatibility.md for its fields. If
     * authentication is enabled and the caller has not logged in, it contains only the verdict.
     */
    zetcd_bytes overview;
};

/**
 * Lists the immediate children of a key prefix, omitting keys that the caller is not permitted to
 * read.
 */
struct zetcd_children_request {
    /** The prefix to list, or empty for the entire keyspace. */
    zetcd_bytes prefix;
    /**
     * The separator between levels, up to 8 bytes long. Keys that contain the separator after the
     * prefix are grouped under a longer prefix. If empty, each key is a separate child.
     */
    zetcd_bytes separator;
    /** Restricts the results to keys in which these bytes immediately follow the prefix. */
    zetcd_bytes beginning;
    /** The next value from the previous page. */
    zetcd_bytes start;
    /** The maximum number of results per page, up to 500. If 0, the default of 100 is used. */
    int64_t limit;
    /** The revision to read at, or 0 for the current revision. */
    int64_t revision;
    /** If true, the member reads from its local store, so the result may be stale. */
    bool serializable;
};

/** An entry in a key listing: either a key or a prefix that ends with the separator. */
struct zetcd_child {
    /** The full key or prefix. */
    zetcd_bytes key;
    /**
     * The number of keys with this prefix, capped at 100. It is 0 if this entry is a key rather
     * than a prefix.
     */
    int64_t count;
    /**
     * Whether counting stopped early, in which case there may be more keys than count indicates.
     */
    bool is_partial;
};

/** The response to a ChildrenRequest. */
struct zetcd_children_response {
    /** The response header. */
    zetcd_response_header header;
    /** The children, in key order. */
    const zetcd_child *children;
    size_t children_count;
    /**
     * The start value for the next page, or empty if this is the last page. A page can have no
     * results even if more pages follow.
     */
    zetcd_bytes next;
};

/** Lists the changes made to a key, newest first. */
struct zetcd_history_request {
    /** The key to look up. Must not be empty. */
    zetcd_bytes key;
    /** If nonzero, only changes made before this revision are returned. */
    int64_t before;
    /** The maximum number of results per page, up to 500. If 0, the default of 100 is used. */
    int64_t limit;
    /** If true, the member reads from its local store, so the result may be stale. */
    bool serializable;
};

/** A put or delete in a key's history. The value is not included. */
struct zetcd_key_change {
    /** The revision at which the change was made. */
    int64_t revision;
    /**
     * The key's version after the change. It is 1 if the change created the key and 0 if it
     * deleted the key.
     */
    int64_t version;
    /** The size of the value, in bytes. */
    int64_t value_bytes;
    /** The id of the lease that the key was attached to, or 0 if it had no lease. */
    int64_t lease;
    /**
     * The earliest time at which the responding member could have applied the change, as a Unix
     * time in seconds, or 0 if unknown.
     */
    int64_t earliest;
    /**
     * The latest time at which the responding member could have applied the change, as a Unix time
     * in seconds, or 0 if unknown.
     */
    int64_t latest;
};

/** The response to a HistoryRequest. */
struct zetcd_history_response {
    /** The response header. */
    zetcd_response_header header;
    /** The changes, newest first. */
    const zetcd_key_change *changes;
    size_t changes_count;
    /** Whether older changes are available. */
    bool more;
    /**
     * The revision of the last compaction. Only the most recent change at or before this revision
     * is retained. To get that change's value, read the key at this revision.
     */
    int64_t compact_revision;
};

/**
 * Returns the key count and size of each child of a prefix, counting only keys that the caller is
 * permitted to read.
 */
struct zetcd_sizes_request {
    /** The prefix to measure, or empty for the entire keyspace. */
    zetcd_bytes prefix;
    /**
     * The separator between levels, up to 8 bytes long. Keys that contain the separator after the
     * prefix are grouped under a longer prefix. If empty, each key is a separate child.
     */
    zetcd_bytes separator;
    /** The next value from the previous page. */
    zetcd_bytes start;
    /**
     * A size threshold in bytes. Only children whose live data and history together exceed it are
     * listed.
     */
    int64_t larger_than;
    /** If true, the member reads from its local store, so the result may be stale. */
    bool serializable;
};

/**
 * The space used by a single key or by all keys with a given prefix. Byte counts include both keys
 * and values.
 */
struct zetcd_child_size {
    /**
     * The key or prefix. A name longer than 470 bytes is truncated to that length and treated as a
     * prefix.
     */
    zetcd_bytes key;
    /** Whether this entry represents all keys that begin with key. */
    bool is_prefix;
    /** The number of live keys. */
    int64_t keys;
    /** The total size of the latest revisions of the live keys, in bytes. */
    int64_t live_bytes;
    /** The number of old values and deletions that have not been compacted yet. */
    int64_t old_revisions;
    /** The total size of the old revisions, in bytes. */
    int64_t history_bytes;
};

/** The response to a SizesRequest. Sum the results from all pages to get the overall totals. */
struct zetcd_sizes_response {
    /** The response header. */
    zetcd_response_header header;
    /** The totals for all children covered by this page, including those that are not listed. */
    zetcd_child_size total;
    /**
     * The children, in key order. The first and last are listed regardless of size, because they
     * may continue on other pages.
     */
    const zetcd_child_size *children;
    size_t children_count;
    /** The number of children covered by this page, including those that are not listed. */
    int64_t child_count;
    /**
     * An opaque cursor (not a key) to pass as start for the next page, or empty if this is the
     * last page.
     */
    zetcd_bytes next;
    /** The estimated number of live keys that remain to be scanned on later pages. */
    int64_t keys_left;
};

/**
 * Searches for keys that contain a substring, omitting keys that the caller is not permitted to
 * read.
 */
struct zetcd_search_request {
    /** The prefix to search under, or empty for the entire keyspace. */
    zetcd_bytes prefix;
    /**
     * The substring to search for, up to 1,024 bytes long. It can appear anywhere in the key after
     * the prefix.
     */
    zetcd_bytes contains;
    /** If true, the results include deleted keys that have not been compacted yet. */
    bool deleted;
    /** The next value from the previous page. */
    zetcd_bytes start;
    /** The maximum number of results per page, up to 500. If 0, the default of 100 is used. */
    int64_t limit;
    /**
     * The revision to read at. If 0, each key is read in whatever state it is in when the search
     * reaches it.
     */
    int64_t revision;
    /** If true, the member reads from its local store, so the result may be stale. */
    bool serializable;
};

/** A key that matched a search. */
struct zetcd_found_key {
    /** The full key. */
    zetcd_bytes key;
    /** The revision of the most recent change to the key. */
    int64_t revision;
    /** Whether the most recent change deleted the key. */
    bool is_deleted;
};

/** The response to a SearchRequest. A page can have no results even if more pages follow. */
struct zetcd_search_response {
    /** The response header. */
    zetcd_response_header header;
    /** The matching keys, sorted by their first 470 bytes. */
    const zetcd_found_key *keys;
    size_t keys_count;
    /** The number of keys that were scanned to produce this page. */
    int64_t searched;
    /**
     * An opaque cursor (not a key) to pass as start for the next page, or empty if this is the
     * last page.
     */
    zetcd_bytes next;
    /** The estimated number of live keys that remain to be scanned on later pages. */
    int64_t keys_left;
};

/**
 * Lists leases in id order, each with the first few attached keys that the caller is permitted to
 * read.
 */
struct zetcd_lease_page_request {
    /** The lease id at which the page starts. Negative ids sort after positive ids. */
    int64_t start;
    /** The maximum number of results per page, up to 500. If 0, the default of 100 is used. */
    int64_t limit;
    /** The maximum number of attached keys to list for each lease, up to 100. */
    int64_t keys;
    /** If true, the member reads from its local store, so the result may be stale. */
    bool serializable;
};

/** A lease and the first few keys attached to it. */
struct zetcd_listed_lease {
    /** The lease id. */
    int64_t id;
    /** The lease's granted TTL, in seconds. */
    int64_t granted_ttl;
    /** The number of attached keys that the caller is permitted to read, capped at 100. */
    int64_t count;
    /**
     * Whether counting stopped early, in which case there may be more keys than count indicates.
     */
    bool is_partial;
    /** The first few attached keys that the caller is permitted to read. */
    const zetcd_bytes *keys;
    size_t keys_count;
};

/** The response to a LeasePageRequest. */
struct zetcd_lease_page_response {
    /** The response header. */
    zetcd_response_header header;
    /**
     * The leases on this page. Unless the caller has read access to all keys, a lease is included
     * only if the caller can read at least one of its keys.
     */
    const zetcd_listed_lease *leases;
    size_t leases_count;
    /**
     * The start value for the next page, or 0 if this is the last page. A page can have no results
     * even if more pages follow.
     */
    int64_t next;
};

/** Computes a hash of the key-value history up to a given revision. */
struct zetcd_hash_kv_request {
    /** The revision to hash up to, or 0 for the current revision. */
    int64_t revision;
};

/**
 * The response to a HashKVRequest. All members return the same hash for the same hash_revision.
 */
struct zetcd_hash_kv_response {
    /** The response header. */
    zetcd_response_header header;
    /** The CRC-32C checksum of the key-value history. */
    int64_t hash;
    /** The compact revision that was used when computing the hash. */
    int64_t compact_revision;
    /** The revision up to which the history was hashed. */
    int64_t hash_revision;
};

/** Transfers leadership to another member. This request must be sent to the leader. */
struct zetcd_move_leader_request {
    /** The id of the new leader, which must be a voting member other than the current leader. */
    uint64_t target_id;
};

/**
 * The response to a MoveLeaderRequest. It is sent once the target member has become the leader.
 */
struct zetcd_move_leader_response {
    /** The response header. */
    zetcd_response_header header;
};

/**
 * Checks the target of a rollback. No action changes anything, because a rollback to the previous
 * release needs no preparation.
 */
struct zetcd_downgrade_request {
    /** The operation to perform. A zetcd_downgrade_action. */
    int64_t action;
    /** The previous zetcd release to downgrade to, such as 0.14. Not required for CANCEL. */
    zetcd_bytes version;
};

/** The response to a DowngradeRequest. */
struct zetcd_downgrade_response {
    /** The response header. */
    zetcd_response_header header;
    /** Always false. */
    bool is_enabled;
};

/** Lists the active alarms, or activates or deactivates an alarm across the cluster. */
struct zetcd_alarm_request {
    /** The operation to perform. A zetcd_alarm_action. */
    int64_t action;
    /** The id of the member that the alarm applies to, or 0 if unknown. Ignored for GET. */
    uint64_t member_id;
    /** The alarm type. When listing alarms, NONE matches all types. A zetcd_alarm_type. */
    int64_t alarm;
};

/**
 * The response to an AlarmRequest. It contains the requested alarms, or the alarm that the request
 * changed, if any.
 */
struct zetcd_alarm_response {
    /** The response header. */
    zetcd_response_header header;
    /** The alarms, sorted by type and then by member id. */
    const zetcd_alarm_member *alarms;
    size_t alarms_count;
};

/**
 * Shrinks the responding member's store by removing its free pages. The member continues to serve
 * requests meanwhile. The server does not impose a deadline, and defragmentation continues even if
 * the client stops waiting.
 */
struct zetcd_defragment_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** The response to a DefragmentRequest. It is sent once defragmentation is complete. */
struct zetcd_defragment_response {
    /** The response header. */
    zetcd_response_header header;
};

/**
 * Reads one part of a snapshot of the responding member's store. The first request uses id 0 to
 * create the snapshot, and the server responds once it has copied its store. Each subsequent
 * request specifies the snapshot id and the number of bytes read so far. All requests must be sent
 * to the same member. When concatenated, the parts form an etcd snapshot file, which is a bbolt
 * database followed by its 32-byte SHA-256 hash. The snapshot is discarded if it is not read for
 * 60 s, or if a request has an offset outside the file. A new session may continue the download,
 * unless the server has needed the room for another snapshot.
 */
struct zetcd_snapshot_read_request {
    /** The snapshot id, or 0 to create a new snapshot. */
    int64_t id;
    /** The number of bytes read so far. */
    int64_t offset;
};

/**
 * The response to a SnapshotReadRequest. The server discards the snapshot after sending its last
 * part.
 */
struct zetcd_snapshot_read_response {
    /** The response header. */
    zetcd_response_header header;
    /** The snapshot id to use in subsequent requests. */
    int64_t id;
    /** The total size of the snapshot file in bytes, including the trailing SHA-256 hash. */
    int64_t total_bytes;
    /** Up to 256 KiB of snapshot data, starting at the requested offset. */
    zetcd_bytes blob;
    /** The snapshot's storage version, expressed as an etcd version number. */
    zetcd_bytes version;
};

/** An active alarm. */
struct zetcd_alarm_member {
    /** The id of the member that the alarm applies to, or 0 if unknown. */
    uint64_t member_id;
    /** The alarm type. A zetcd_alarm_type. */
    int64_t alarm;
};

/** Enables authentication. A root user with the root role must already exist. */
struct zetcd_auth_enable_request {
    /** Ignored. The server generates the token signing key itself. */
    zetcd_bytes token_key;
};

/** The response to an AuthEnableRequest. */
struct zetcd_auth_enable_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Disables authentication and invalidates all tokens. */
struct zetcd_auth_disable_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** The response to an AuthDisableRequest. */
struct zetcd_auth_disable_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Returns whether authentication is enabled. */
struct zetcd_auth_status_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** The response to an AuthStatusRequest. */
struct zetcd_auth_status_response {
    /** The response header. */
    zetcd_response_header header;
    /** Whether authentication is enabled. */
    bool is_enabled;
    /** The auth revision, which increases with every change to users, roles or permissions. */
    int64_t auth_revision;
};

/**
 * Logs in as a user. Once the server responds, the session runs as that user. Send the request
 * again to switch users.
 */
struct zetcd_authenticate_request {
    /** The user name. */
    zetcd_bytes name;
    /** The password, in plaintext. See "Security" in the specification. */
    zetcd_bytes password;
};

/** The response to an AuthenticateRequest. */
struct zetcd_authenticate_response {
    /** The response header. */
    zetcd_response_header header;
    /** An authentication token that can be used in the HELLO frame of other sessions. */
    zetcd_bytes token;
};

/** Creates a user. */
struct zetcd_user_add_request {
    /** The user name. */
    zetcd_bytes name;
    /** The password, in plaintext. Must be at most 72 bytes long. */
    zetcd_bytes password;
    /** If true, the user has no password and must authenticate with a certificate or CURVE key. */
    bool no_password;
    /** Ignored. The server hashes the password itself. */
    zetcd_bytes password_hash;
};

/** The response to a UserAddRequest. */
struct zetcd_user_add_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Returns the roles granted to a user. */
struct zetcd_user_get_request {
    /** The user name. */
    zetcd_bytes name;
};

/** The response to a UserGetRequest. */
struct zetcd_user_get_response {
    /** The response header. */
    zetcd_response_header header;
    /** The names of the user's roles, in sorted order. */
    const zetcd_bytes *roles;
    size_t roles_count;
};

/** Lists the names of all users. */
struct zetcd_user_list_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** The response to a UserListRequest. */
struct zetcd_user_list_response {
    /** The response header. */
    zetcd_response_header header;
    /** The user names, in sorted order. */
    const zetcd_bytes *users;
    size_t users_count;
};

/** Deletes a user. */
struct zetcd_user_delete_request {
    /** The user name. */
    zetcd_bytes name;
};

/** The response to a UserDeleteRequest. */
struct zetcd_user_delete_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Changes a user's password and invalidates the user's existing tokens. */
struct zetcd_user_change_password_request {
    /** The user name. */
    zetcd_bytes name;
    /** The new password, in plaintext. Must be at most 72 bytes long. */
    zetcd_bytes password;
    /** A bcrypt hash of the new password. Used only if password is empty. */
    zetcd_bytes password_hash;
};

/** The response to a UserChangePasswordRequest. */
struct zetcd_user_change_password_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Grants a role to a user. */
struct zetcd_user_grant_role_request {
    /** The user name. */
    zetcd_bytes user;
    /** The role name. */
    zetcd_bytes role;
};

/** The response to a UserGrantRoleRequest. */
struct zetcd_user_grant_role_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Revokes a role from a user. */
struct zetcd_user_revoke_role_request {
    /** The user name. */
    zetcd_bytes name;
    /** The role name. */
    zetcd_bytes role;
};

/** The response to a UserRevokeRoleRequest. */
struct zetcd_user_revoke_role_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Creates a role. */
struct zetcd_role_add_request {
    /** The role name. */
    zetcd_bytes name;
};

/** The response to a RoleAddRequest. */
struct zetcd_role_add_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Returns the permissions granted to a role. */
struct zetcd_role_get_request {
    /** The role name. */
    zetcd_bytes role;
};

/** The response to a RoleGetRequest. */
struct zetcd_role_get_response {
    /** The response header. */
    zetcd_response_header header;
    /** The role's permissions, sorted by key. */
    const zetcd_permission *permissions;
    size_t permissions_count;
};

/** Lists the names of all roles. */
struct zetcd_role_list_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** The response to a RoleListRequest. */
struct zetcd_role_list_response {
    /** The response header. */
    zetcd_response_header header;
    /** The role names, in sorted order. */
    const zetcd_bytes *roles;
    size_t roles_count;
};

/** Deletes a role and revokes it from all users. */
struct zetcd_role_delete_request {
    /** The role name. */
    zetcd_bytes role;
};

/** The response to a RoleDeleteRequest. */
struct zetcd_role_delete_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Grants a permission to a role, replacing any existing permission for the same range. */
struct zetcd_role_grant_permission_request {
    /** The role name. */
    zetcd_bytes name;
    /** The permission to grant. Must not be nil. */
    const zetcd_permission *permission;
};

/** The response to a RoleGrantPermissionRequest. */
struct zetcd_role_grant_permission_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Revokes a permission from a role. The range must exactly match the one that was granted. */
struct zetcd_role_revoke_permission_request {
    /** The role name. */
    zetcd_bytes role;
    /** The key that was specified when the permission was granted. */
    zetcd_bytes key;
    /** The range end that was specified when the permission was granted. */
    zetcd_bytes range_end;
};

/** The response to a RoleRevokePermissionRequest. */
struct zetcd_role_revoke_permission_response {
    /** The response header. */
    zetcd_response_header header;
};

/** Grants read or write access to a single key or a range of keys. */
struct zetcd_permission {
    /** The type of access to grant. A zetcd_permission_type. */
    int64_t type;
    /** The key, or the first key in the range. Must not be empty. */
    zetcd_bytes key;
    /** The exclusive end of the range, with the same conventions as in RangeRequest. */
    zetcd_bytes range_end;
};

/**
 * The resource limits for a single user, or for a key prefix across all users. Set either user or
 * prefix. In the numeric fields, 0 means unlimited.
 */
struct zetcd_limit {
    /** The name of the user that the limit applies to. */
    zetcd_bytes user;
    /** The key prefix that the limit applies to, up to 470 bytes long. */
    zetcd_bytes prefix;
    /** The maximum number of requests per second, per gateway. */
    int64_t requests;
    /** The maximum number of open watchers per gateway. */
    int64_t watches;
    /**
     * The maximum number of leases that the user can hold at one time. Not available for prefixes.
     */
    int64_t leases;
    /**
     * The maximum number of keys under the prefix, or in the ranges that the user's roles can
     * write to.
     */
    int64_t keys;
    /**
     * The maximum total size, in bytes, of the keys covered by this limit and their current
     * values.
     */
    int64_t stored_bytes;
    /** The maximum number of bytes that puts can write per second, per gateway. */
    int64_t write_rate;
    /**
     * The maximum number of keys that a single request from the user can scan. Not available for
     * prefixes.
     */
    int64_t request_keys;
    /**
     * The maximum total size, in bytes, of the keys and values in a single response to the user.
     * Not available for prefixes.
     */
    int64_t response_bytes;
    /**
     * The maximum number of connections that the user can have open per gateway. Not available for
     * prefixes.
     */
    int64_t connections;
};

/**
 * Sets the limit for a user or prefix, replacing any existing limit. See "Limits of users and
 * prefixes" in the specification.
 */
struct zetcd_limit_set_request {
    /** The new limit. If all of its numeric fields are 0, the existing limit is removed. */
    zetcd_limit limit;
};

/** The response to a LimitSetRequest. */
struct zetcd_limit_set_response {
    /** The response header. */
    zetcd_response_header header;
    /** The previous limit, or nil if there was none. */
    const zetcd_limit *before;
};

/** Lists all limits. */
struct zetcd_limit_list_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** The response to a LimitListRequest. */
struct zetcd_limit_list_response {
    /** The response header. */
    zetcd_response_header header;
    /** The user limits followed by the prefix limits, with each group in sorted order. */
    const zetcd_limit_use *limits;
    size_t limits_count;
};

/** A limit and the current usage against it. */
struct zetcd_limit_use {
    /** The configured limit. */
    zetcd_limit limit;
    /** The number of leases that the user holds. Reported only if leases are limited. */
    int64_t leases;
    /**
     * The number of keys that count toward the limit. Reported only if keys or stored bytes are
     * limited.
     */
    int64_t keys;
    /** The number of stored bytes that count toward the limit. */
    int64_t stored_bytes;
    /**
     * Whether the usage counts are complete. False while data written before the limit was set is
     * still being counted.
     */
    bool is_counted;
};

/* zetcd_call_put and its like: zetcd_call with types. The response may be NULL; else free it. */
#define ZETCD_CALL(name, tag) \
    static inline int zetcd_call_##name(zetcd *client, const zetcd_##name##_request *request, \
        zetcd_##name##_response **response, zetcd_error *error) \
    { \
        void *answer = NULL; \
        int number = zetcd_call(client, tag, request, response != NULL ? &answer : NULL, error); \
        if (response != NULL) \
            *response = (zetcd_##name##_response *)answer; \
        return number; \
    }

/** Reads a single key or all keys in the range [key, range_end). */
ZETCD_CALL(range, ZETCD_RANGE_REQUEST)
/** Writes a single key. */
ZETCD_CALL(put, ZETCD_PUT_REQUEST)
/**
 * Writes a single key and attaches it to its own lease. See "Puts with a time to live" in the
 * specification.
 */
ZETCD_CALL(put_ttl, ZETCD_PUT_TTL_REQUEST)
/** Deletes a single key or a range of keys. */
ZETCD_CALL(delete_range, ZETCD_DELETE_RANGE_REQUEST)
/**
 * Atomically evaluates a list of conditions and executes one of two lists of operations, depending
 * on the result.
 */
ZETCD_CALL(txn, ZETCD_TXN_REQUEST)
/** Discards the key history before a given revision. */
ZETCD_CALL(compaction, ZETCD_COMPACTION_REQUEST)
/** Creates a lease. */
ZETCD_CALL(lease_grant, ZETCD_LEASE_GRANT_REQUEST)
/** Revokes a lease and deletes all of its keys in a single revision. */
ZETCD_CALL(lease_revoke, ZETCD_LEASE_REVOKE_REQUEST)
/** Renews a lease. The leader's lessor handles this request without going through the log. */
ZETCD_CALL(lease_keep_alive, ZETCD_LEASE_KEEP_ALIVE_REQUEST)
/**
 * Returns a lease's remaining TTL. The leader's lessor handles this request without going through
 * the log.
 */
ZETCD_CALL(lease_time_to_live, ZETCD_LEASE_TIME_TO_LIVE_REQUEST)
/** Lists the leases on the responding member. In zetcd, this read is linearizable. */
ZETCD_CALL(lease_leases, ZETCD_LEASE_LEASES_REQUEST)
/** Lists the members of the cluster. */
ZETCD_CALL(member_list, ZETCD_MEMBER_LIST_REQUEST)
/** Returns the status of the responding member. Does not require a leader. */
ZETCD_CALL(status, ZETCD_STATUS_REQUEST)
/** Computes a hash of the key-value history up to a given revision. */
ZETCD_CALL(hash_kv, ZETCD_HASH_KV_REQUEST)
/** Transfers leadership to another member. This request must be sent to the leader. */
ZETCD_CALL(move_leader, ZETCD_MOVE_LEADER_REQUEST)
/** Lists the active alarms, or activates or deactivates an alarm across the cluster. */
ZETCD_CALL(alarm, ZETCD_ALARM_REQUEST)
/** Adds a member to the cluster. The new member has no name until it starts. */
ZETCD_CALL(member_add, ZETCD_MEMBER_ADD_REQUEST)
/** Permanently removes a member from the cluster. Its id is never reused. */
ZETCD_CALL(member_remove, ZETCD_MEMBER_REMOVE_REQUEST)
/** Updates a member's peer URLs. */
ZETCD_CALL(member_update, ZETCD_MEMBER_UPDATE_REQUEST)
/** Promotes a learner to a voting member. The learner must have caught up with the leader. */
ZETCD_CALL(member_promote, ZETCD_MEMBER_PROMOTE_REQUEST)
/**
 * Checks the target of a rollback. No action changes anything, because a rollback to the previous
 * release needs no preparation.
 */
ZETCD_CALL(downgrade, ZETCD_DOWNGRADE_REQUEST)
/**
 * Shrinks the responding member's store by removing its free pages. The member continues to serve
 * requests meanwhile. The server does not impose a deadline, and defragmentation continues even if
 * the client stops waiting.
 */
ZETCD_CALL(defragment, ZETCD_DEFRAGMENT_REQUEST)
/**
 * Reads one part of a snapshot of the responding member's store. The first request uses id 0 to
 * create the snapshot, and the server responds once it has copied its store. Each subsequent
 * request specifies the snapshot id and the number of bytes read so far. All requests must be sent
 * to the same member. When concatenated, the parts form an etcd snapshot file, which is a bbolt
 * database followed by its 32-byte SHA-256 hash. The snapshot is discarded if it is not read for
 * 60 s, or if a request has an offset outside the file. A new session may continue the download,
 * unless the server has needed the room for another snapshot.
 */
ZETCD_CALL(snapshot_read, ZETCD_SNAPSHOT_READ_REQUEST)
/** Enables authentication. A root user with the root role must already exist. */
ZETCD_CALL(auth_enable, ZETCD_AUTH_ENABLE_REQUEST)
/** Disables authentication and invalidates all tokens. */
ZETCD_CALL(auth_disable, ZETCD_AUTH_DISABLE_REQUEST)
/** Creates a user. */
ZETCD_CALL(user_add, ZETCD_USER_ADD_REQUEST)
/** Deletes a user. */
ZETCD_CALL(user_delete, ZETCD_USER_DELETE_REQUEST)
/** Changes a user's password and invalidates the user's existing tokens. */
ZETCD_CALL(user_change_password, ZETCD_USER_CHANGE_PASSWORD_REQUEST)
/** Grants a role to a user. */
ZETCD_CALL(user_grant_role, ZETCD_USER_GRANT_ROLE_REQUEST)
/** Revokes a role from a user. */
ZETCD_CALL(user_revoke_role, ZETCD_USER_REVOKE_ROLE_REQUEST)
/** Creates a role. */
ZETCD_CALL(role_add, ZETCD_ROLE_ADD_REQUEST)
/** Deletes a role and revokes it from all users. */
ZETCD_CALL(role_delete, ZETCD_ROLE_DELETE_REQUEST)
/** Grants a permission to a role, replacing any existing permission for the same range. */
ZETCD_CALL(role_grant_permission, ZETCD_ROLE_GRANT_PERMISSION_REQUEST)
/** Revokes a permission from a role. The range must exactly match the one that was granted. */
ZETCD_CALL(role_revoke_permission, ZETCD_ROLE_REVOKE_PERMISSION_REQUEST)
/** Returns whether authentication is enabled. */
ZETCD_CALL(auth_status, ZETCD_AUTH_STATUS_REQUEST)
/**
 * Logs in as a user. Once the server responds, the session runs as that user. Send the request
 * again to switch users.
 */
ZETCD_CALL(authenticate, ZETCD_AUTHENTICATE_REQUEST)
/** Returns the roles granted to a user. */
ZETCD_CALL(user_get, ZETCD_USER_GET_REQUEST)
/** Lists the names of all users. */
ZETCD_CALL(user_list, ZETCD_USER_LIST_REQUEST)
/** Returns the permissions granted to a role. */
ZETCD_CALL(role_get, ZETCD_ROLE_GET_REQUEST)
/** Lists the names of all roles. */
ZETCD_CALL(role_list, ZETCD_ROLE_LIST_REQUEST)
/**
 * Sets the limit for a user or prefix, replacing any existing limit. See "Limits of users and
 * prefixes" in the specification.
 */
ZETCD_CALL(limit_set, ZETCD_LIMIT_SET_REQUEST)
/** Lists all limits. */
ZETCD_CALL(limit_list, ZETCD_LIMIT_LIST_REQUEST)
/**
 * Reports which clients have used the cluster in the last minute. Restricted to administrators.
 * Does not require a leader.
 */
ZETCD_CALL(top, ZETCD_TOP_REQUEST)
/**
 * Returns the responding member's verdict on cluster health. Does not require a leader or
 * authentication.
 */
ZETCD_CALL(health, ZETCD_HEALTH_REQUEST)
/**
 * Prevents a session's outstanding writes, up to a given request id, from being executed later.
 */
ZETCD_CALL(fence, ZETCD_FENCE_REQUEST)
/**
 * Returns the responding member's health verdict, the status of each member's processes, and chart
 * data for the last hour. Does not require a leader.
 */
ZETCD_CALL(overview, ZETCD_OVERVIEW_REQUEST)
/**
 * Lists the immediate children of a key prefix, omitting keys that the caller is not permitted to
 * read.
 */
ZETCD_CALL(children, ZETCD_CHILDREN_REQUEST)
/** Lists the changes made to a key, newest first. */
ZETCD_CALL(history, ZETCD_HISTORY_REQUEST)
/**
 * Lists leases in id order, each with the first few attached keys that the caller is permitted to
 * read.
 */
ZETCD_CALL(lease_page, ZETCD_LEASE_PAGE_REQUEST)
/**
 * Returns the key count and size of each child of a prefix, counting only keys that the caller is
 * permitted to read.
 */
ZETCD_CALL(sizes, ZETCD_SIZES_REQUEST)
/**
 * Searches for keys that contain a substring, omitting keys that the caller is not permitted to
 * read.
 */
ZETCD_CALL(search, ZETCD_SEARCH_REQUEST)

#undef ZETCD_CALL
#endif
