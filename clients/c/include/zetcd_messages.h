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
};

/** Order of a range; NONE with a target other than KEY behaves as ASCEND. */
enum zetcd_sort_order {
    ZETCD_SORT_ORDER_NONE = 0,
    ZETCD_SORT_ORDER_ASCEND = 1,
    ZETCD_SORT_ORDER_DESCEND = 2,
};

/** Field that a range is sorted by. */
enum zetcd_sort_target {
    ZETCD_SORT_TARGET_KEY = 0,
    ZETCD_SORT_TARGET_VERSION = 1,
    ZETCD_SORT_TARGET_CREATE = 2,
    ZETCD_SORT_TARGET_MOD = 3,
    ZETCD_SORT_TARGET_VALUE = 4,
};

/** Relation that a compare asks for. */
enum zetcd_compare_result {
    ZETCD_COMPARE_RESULT_EQUAL = 0,
    ZETCD_COMPARE_RESULT_GREATER = 1,
    ZETCD_COMPARE_RESULT_LESS = 2,
    ZETCD_COMPARE_RESULT_NOT_EQUAL = 3,
};

/** Field that a compare looks at. */
enum zetcd_compare_target {
    ZETCD_COMPARE_TARGET_VERSION = 0,
    ZETCD_COMPARE_TARGET_CREATE = 1,
    ZETCD_COMPARE_TARGET_MOD = 2,
    ZETCD_COMPARE_TARGET_VALUE = 3,
    ZETCD_COMPARE_TARGET_LEASE = 4,
};

/** What happened to a key. */
enum zetcd_event_type {
    ZETCD_EVENT_TYPE_PUT = 0,
    ZETCD_EVENT_TYPE_DELETE = 1,
};

/** Events that a watcher does not want. */
enum zetcd_watch_filter {
    ZETCD_WATCH_FILTER_NOPUT = 0,
    ZETCD_WATCH_FILTER_NODELETE = 1,
};

/** What to do with alarms. */
enum zetcd_alarm_action {
    ZETCD_ALARM_ACTION_GET = 0,
    ZETCD_ALARM_ACTION_ACTIVATE = 1,
    ZETCD_ALARM_ACTION_DEACTIVATE = 2,
};

/**
 * What is wrong with a member. While an alarm of any member is on, all members refuse what it
 * forbids.
 */
enum zetcd_alarm_type {
    ZETCD_ALARM_TYPE_NONE = 0,
    ZETCD_ALARM_TYPE_NOSPACE = 1,
    ZETCD_ALARM_TYPE_CORRUPT = 2,
};

/** What to do about a downgrade. */
enum zetcd_downgrade_action {
    ZETCD_DOWNGRADE_ACTION_VALIDATE = 0,
    ZETCD_DOWNGRADE_ACTION_ENABLE = 1,
    ZETCD_DOWNGRADE_ACTION_CANCEL = 2,
};

/** What a permission allows. */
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
 * Keeps the writes of a session, up to a request id, from being executed from now on. Since zetcd
 * 0.3.0.
 */
struct zetcd_fence_request {
    /** From the WELCOME of the session that sent the writes. */
    zetcd_bytes fence_secret;
    /** Writes with this request id or a lower one are fenced. */
    uint64_t last_id;
    /** Not 0: asks which writes from this id to last_id were executed. */
    uint64_t first_id;
    /**
     * With first_id: a header revision that the session had received before it sent that request;
     * 0 = none.
     */
    int64_t revision;
};

/** Where the store stood. The cluster id and the member id are those of the session's WELCOME. */
struct zetcd_response_header {
    /** Current revision, or that of the change. */
    int64_t revision;
    /** Raft term of the serving member. */
    int64_t raft_term;
};

/** Answers FenceRequest: each of these writes was executed before, or never will be. */
struct zetcd_fence_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /**
     * executed is complete. False if it was not asked for, or if the member does not remember that
     * far back.
     */
    bool is_known;
    /** Ids of the writes that were executed without an error, ascending. */
    const uint64_t *executed;
    size_t executed_count;
};

/** A key at some revision. */
struct zetcd_key_value {
    /** Any bytes, not empty. */
    zetcd_bytes key;
    /** Revision of the put that created the key. */
    int64_t create_revision;
    /** Revision of the last change. */
    int64_t mod_revision;
    /** Number of puts since creation, from 1; 0 in a tombstone. */
    int64_t version;
    /** Any bytes. */
    zetcd_bytes value;
    /** Lease the key is attached to; 0 = none. */
    int64_t lease;
};

/** Reads a key or the range [key, range_end). */
struct zetcd_range_request {
    /** First key of the range. */
    zetcd_bytes key;
    /**
     * Empty = one key; one zero byte = all keys from key on; else the first key behind the range.
     * See 7.2.
     */
    zetcd_bytes range_end;
    /** Keys returned at most; 0 (or less) = all. */
    int64_t limit;
    /** 0 (or less) = current. */
    int64_t revision;
    /** Another value: etcdserver: invalid sort option. A zetcd_sort_order. */
    int64_t sort_order;
    /** As sort_order. A zetcd_sort_target. */
    int64_t sort_target;
    /** Answer from local state, possibly old, without a quorum. */
    bool serializable;
    /** Leave the values empty. */
    bool keys_only;
    /** Return count only. */
    bool count_only;
    /** Inclusive bounds, 0 = off. */
    int64_t min_mod_revision;
    /** As above. */
    int64_t max_mod_revision;
    /** As above. */
    int64_t min_create_revision;
    /** As above. */
    int64_t max_create_revision;
};

/** Answers RangeRequest. */
struct zetcd_range_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** The keys found; in a PARTIAL, the next of them. */
    const zetcd_key_value *kvs;
    size_t kvs_count;
    /** The limit cut the result. */
    bool more;
    /** Keys in the range, ignoring limit and revision filters. */
    int64_t count;
};

/** Writes one key. */
struct zetcd_put_request {
    /** Not empty. */
    zetcd_bytes key;
    /** The new value. */
    zetcd_bytes value;
    /** Lease to attach the key to; 0 = none. */
    int64_t lease;
    /** Return what the key held before. */
    bool prev_kv;
    /** Keep the value; value must be empty and the key must exist. */
    bool ignore_value;
    /** Keep the lease; lease must be 0 and the key must exist. */
    bool ignore_lease;
};

/** Answers PutRequest. */
struct zetcd_put_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Only if asked for and there was one. */
    const zetcd_key_value *prev_kv;
};

/** Writes one key with a lease of its own. See 5.8. */
struct zetcd_put_ttl_request {
    /** Not empty. */
    zetcd_bytes key;
    /** The new value. */
    zetcd_bytes value;
    /** Seconds, at least 1; raised silently to the minimum TTL. */
    int64_t ttl;
    /** Return what the key held before. */
    bool prev_kv;
    /** Keep the value; value must be empty and the key must exist. */
    bool ignore_value;
    /** Id of the lease; 0 = the server chooses. */
    int64_t id;
};

/** Answers PutTTLRequest. */
struct zetcd_put_ttl_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Id of the lease. */
    int64_t id;
    /** Effective TTL in seconds. */
    int64_t ttl;
    /** Only if asked for and there was one. */
    const zetcd_key_value *prev_kv;
};

/** Deletes a key or a range. */
struct zetcd_delete_range_request {
    /** First key of the range. */
    zetcd_bytes key;
    /** As in RangeRequest. */
    zetcd_bytes range_end;
    /** Return what the keys held. */
    bool prev_kv;
};

/** Answers DeleteRangeRequest. */
struct zetcd_delete_range_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Number of keys deleted; 0 makes no revision. */
    int64_t deleted;
    /** Only if asked for. */
    const zetcd_key_value *prev_kvs;
    size_t prev_kvs_count;
};

/** One condition of a transaction. */
struct zetcd_compare {
    /** Relation between the key's field (left) and operand (right). A zetcd_compare_result. */
    int64_t result;
    /** Field to compare. A zetcd_compare_target. */
    int64_t target;
    /** Not empty. */
    zetcd_bytes key;
    /** bin for VALUE, an integer for every other target. */
    zetcd_operand operand;
    /** The condition must hold for every key in the range. */
    zetcd_bytes range_end;
};

/** Compares, then executes one of two lists of operations atomically. */
struct zetcd_txn_request {
    /** All must hold for success; evaluated before any operation. */
    const zetcd_compare *compare;
    size_t compare_count;
    /**
     * Operations if they hold, each tagged. One of zetcd_range_request, zetcd_put_request,
     * zetcd_delete_range_request, zetcd_txn_request.
     */
    const zetcd_any *success;
    size_t success_count;
    /**
     * Operations if they do not. One of zetcd_range_request, zetcd_put_request,
     * zetcd_delete_range_request, zetcd_txn_request.
     */
    const zetcd_any *failure;
    size_t failure_count;
};

/** Answers TxnRequest; one response for each operation of the executed branch. */
struct zetcd_txn_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Whether all compares held. */
    bool succeeded;
    /**
     * Tagged responses of the executed operations, in order. One of zetcd_range_response,
     * zetcd_put_response, zetcd_delete_range_response, zetcd_txn_response.
     */
    const zetcd_any *responses;
    size_t responses_count;
};

/** Drops the history before revision. */
struct zetcd_compaction_request {
    /** Becomes the oldest readable revision. */
    int64_t revision;
    /** Wait until the removal is done. */
    bool physical;
};

/** Answers CompactionRequest. */
struct zetcd_compaction_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Creates a lease. */
struct zetcd_lease_grant_request {
    /** Seconds; raised silently to the minimum TTL. */
    int64_t ttl;
    /**
     * 0 = the server chooses. The gateway fills it in before proposing, so that all members agree.
     */
    int64_t id;
};

/** Answers LeaseGrantRequest. */
struct zetcd_lease_grant_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Of the new lease. */
    int64_t id;
    /** Effective TTL in seconds. */
    int64_t ttl;
};

/** Ends a lease and deletes its keys in one revision. */
struct zetcd_lease_revoke_request {
    /** Of the lease. */
    int64_t id;
};

/** Answers LeaseRevokeRequest. */
struct zetcd_lease_revoke_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Renews a lease; answered by the leader's lessor, never proposed. */
struct zetcd_lease_keep_alive_request {
    /** Of the lease. */
    int64_t id;
};

/** Answers LeaseKeepAliveRequest; ttl 0 = expired, revoked or unknown. */
struct zetcd_lease_keep_alive_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** As asked. */
    int64_t id;
    /** Seconds until it expires from now; 0 = it is expired, revoked or unknown. */
    int64_t ttl;
};

/** Asks for the remaining TTL; answered by the leader's lessor, never proposed. */
struct zetcd_lease_time_to_live_request {
    /** Of the lease. */
    int64_t id;
    /** List the attached keys. */
    bool keys;
};

/** Answers LeaseTimeToLiveRequest; ttl -1 = unknown or expired. */
struct zetcd_lease_time_to_live_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** As asked. */
    int64_t id;
    /** Remaining seconds; -1 = unknown or expired. */
    int64_t ttl;
    /** Seconds a keep-alive gives it. */
    int64_t granted_ttl;
    /** Attached keys, if asked for. */
    const zetcd_bytes *keys;
    size_t keys_count;
};

/** Lists the leases of the serving member; linearizable in zetcd. */
struct zetcd_lease_leases_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** Answers LeaseLeasesRequest; ids sorted by granted TTL, then id. */
struct zetcd_lease_leases_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Ids, sorted by granted TTL, then id. */
    const int64_t *leases;
    size_t leases_count;
};

/** Adds a watcher to a stream; opens the stream when it is its first request. */
struct zetcd_watch_create_request {
    /** Must equal the request id of the frame. */
    uint64_t stream_id;
    /** First key; empty = every key from the first possible one. */
    zetcd_bytes key;
    /** As in RangeRequest. */
    zetcd_bytes range_end;
    /** 0 = from the next revision on. */
    int64_t start_revision;
    /** Send progress also when nothing happens. */
    bool progress_notify;
    /** Events not wanted. A zetcd_watch_filter. */
    const int64_t *filters;
    size_t filters_count;
    /** Send what a key held before each event. */
    bool prev_kv;
    /** 0 = the server chooses. */
    int64_t watch_id;
    /** Large responses may be split. */
    bool fragment;
    /** End the stream when the member has no leader. See 6.6. */
    bool need_leader;
};

/** Everything the server says on a watch stream. */
struct zetcd_watch_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /**
     * Counts the messages of the stream from 1; a gap means loss: reconnect and resume by
     * revision.
     */
    int64_t sequence;
    /** -1 = the whole stream (progress), or a watcher that never existed (refused creation). */
    int64_t watch_id;
    /** First response of a new watcher. */
    bool created;
    /** Last response of a watcher; with created: it never existed. */
    bool canceled;
    /** Not 0: the history needed is gone; a new watcher can start here. */
    int64_t compact_revision;
    /** See 6.2. */
    zetcd_bytes cancel_reason;
    /** More fragments of the same revision follow. */
    bool fragment;
    /** In revision order. */
    const zetcd_event *events;
    size_t events_count;
};

/** One change of one key; a DELETE's kv has only key and mod_revision. */
struct zetcd_event {
    /** What happened. A zetcd_event_type. */
    int64_t type;
    /** The key after it; a DELETE has only key and mod_revision. */
    zetcd_key_value kv;
    /** The key before it, if asked for and still known. */
    const zetcd_key_value *prev_kv;
};

/**
 * One member of the cluster, as etcd's Member; stored by apply, and the context of a ConfChange.
 */
struct zetcd_member {
    /** Unsigned 64 bits. */
    uint64_t id;
    /** Empty until the member has started once. */
    zetcd_bytes name;
    /** Where other members reach it. */
    const zetcd_bytes *peer_urls;
    size_t peer_urls_count;
    /** URLs of the etcd API. */
    const zetcd_bytes *client_urls;
    size_t client_urls_count;
    /** It does not vote. */
    bool is_learner;
    /** URLs of the native protocol. */
    const zetcd_bytes *native_urls;
    size_t native_urls_count;
};

/** Lists the members. */
struct zetcd_member_list_request {
    /** False: as the serving member knows it. */
    bool linearizable;
};

/** Answers MemberListRequest; sorted by id. */
struct zetcd_member_list_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Sorted by id. */
    const zetcd_member *members;
    size_t members_count;
};

/** Adds a member; it has no name until it has started. */
struct zetcd_member_add_request {
    /**
     * Where other members will reach it: 1 to 16, each tcp://host:port (or http://, which means
     * the same but gives another id, or https://: with TLS).
     */
    const zetcd_bytes *peer_urls;
    size_t peer_urls_count;
    /** It gets the log and does not vote. */
    bool is_learner;
};

/** Answers MemberAddRequest once the change is applied at the member that was asked. */
struct zetcd_member_add_response {
    /** Its revision is 0, as in etcd. */
    zetcd_response_header header;
    /** The new one. */
    zetcd_member member;
    /** All of them, sorted by id. */
    const zetcd_member *members;
    size_t members_count;
};

/** Removes a member for good: its id never comes back. */
struct zetcd_member_remove_request {
    /** The member. */
    uint64_t id;
};

/** Answers MemberRemoveRequest once the change is applied at the member that was asked. */
struct zetcd_member_remove_response {
    /** Its revision is 0. */
    zetcd_response_header header;
    /** Who is left, sorted by id. */
    const zetcd_member *members;
    size_t members_count;
};

/** Tells the cluster where a member is reached from now on. */
struct zetcd_member_update_request {
    /** The member. */
    uint64_t id;
    /** As in MemberAddRequest. */
    const zetcd_bytes *peer_urls;
    size_t peer_urls_count;
};

/** Answers MemberUpdateRequest once the change is applied at the member that was asked. */
struct zetcd_member_update_response {
    /** Its revision is 0. */
    zetcd_response_header header;
    /** Sorted by id. */
    const zetcd_member *members;
    size_t members_count;
};

/** Makes a voter of a learner that has caught up with the leader. */
struct zetcd_member_promote_request {
    /** The learner. */
    uint64_t id;
};

/** Answers MemberPromoteRequest once the change is applied at the member that was asked. */
struct zetcd_member_promote_response {
    /** Its revision is 0. */
    zetcd_response_header header;
    /** Sorted by id. */
    const zetcd_member *members;
    size_t members_count;
};

/** Asks the serving member for its own status; needs no leader. */
struct zetcd_status_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** Answers StatusRequest. */
struct zetcd_status_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Version of the server. */
    zetcd_bytes version;
    /** Bytes of the LMDB file. */
    int64_t db_size;
    /** 0 = no leader known. */
    uint64_t leader;
    /** Committed index. */
    int64_t raft_index;
    /** Current term. */
    int64_t raft_term;
    /** Last applied index. */
    int64_t raft_applied_index;
    /** etcdserver: no leader, and each alarm that is on: memberID:7 alarm:CORRUPT . */
    const zetcd_bytes *errors;
    size_t errors_count;
    /** Bytes of pages in use. */
    int64_t db_size_in_use;
    /** The member does not vote. */
    bool is_learner;
    /** Version of the tables. */
    zetcd_bytes storage_version;
    /** Bytes; 0 = no limit. */
    int64_t db_size_quota;
};

/**
 * Asks for the serving member's verdict on the cluster; needs neither a leader nor a user. Since
 * zetcd 0.3.0.
 */
struct zetcd_health_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** Answers HealthRequest. */
struct zetcd_health_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** A JSON object; docs/monitoring.md has its fields. */
    zetcd_bytes verdict;
    /**
     * The members that were removed, by id; empty while authentication is on and nobody has logged
     * in.
     */
    const zetcd_member *removed;
    size_t removed_count;
};

/**
 * Asks who has used the cluster in the last minute; for administrators, needs no leader. Since
 * zetcd 0.4.0.
 */
struct zetcd_top_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** Answers TopRequest. */
struct zetcd_top_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** A JSON object; docs/monitoring.md has its fields. */
    zetcd_bytes top;
};

/**
 * Asks the serving member for its verdict, the members' processes and the last hour; needs no
 * leader. Since zetcd 0.3.0.
 */
struct zetcd_overview_request {
    /** Only the points of the charts after this time, in seconds since 1970. */
    int64_t since;
};

/** Answers OverviewRequest. */
struct zetcd_overview_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /**
     * A JSON object; docs/console-api.md has its fields. Only the verdict while authentication is
     * on and nobody has logged in.
     */
    zetcd_bytes overview;
};

/**
 * Asks for one level of the keys below a prefix, as far as the caller may read them. Since zetcd
 * 0.3.0.
 */
struct zetcd_children_request {
    /** Empty = all keys. */
    zetcd_bytes prefix;
    /**
     * At most 8 bytes. Keys that have it behind the prefix are listed as one longer prefix; empty
     * = every key is listed.
     */
    zetcd_bytes separator;
    /** Only keys that have this right behind the prefix. */
    zetcd_bytes beginning;
    /** next of the previous page. */
    zetcd_bytes start;
    /** At most 500; 0 = 100. */
    int64_t limit;
    /** 0 = current. */
    int64_t revision;
    /** Answer from this member's store, which may be old. */
    bool serializable;
};

/** A key, or a prefix that ends with the separator. */
struct zetcd_child {
    /** The whole key or prefix. */
    zetcd_bytes key;
    /** Keys with this prefix, at most 100; 0 = it is a key. */
    int64_t count;
    /** Counting stopped early, so there may be more. */
    bool is_partial;
};

/** Answers ChildrenRequest. */
struct zetcd_children_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** In the order of the keys. */
    const zetcd_child *children;
    size_t children_count;
    /**
     * Where the next page starts; empty = this is the last one. A page that is not the last may be
     * empty.
     */
    zetcd_bytes next;
};

/** Asks for the changes of one key, the newest first. Since zetcd 0.3.0. */
struct zetcd_history_request {
    /** Not empty. */
    zetcd_bytes key;
    /** Only changes before this revision; 0 = all. */
    int64_t before;
    /** At most 500; 0 = 100. */
    int64_t limit;
    /** Answer from this member's store, which may be old. */
    bool serializable;
};

/** A put or a deletion of a key, without the value. */
struct zetcd_key_change {
    /** Of the change. */
    int64_t revision;
    /** 1 = the put created the key; 0 = a deletion. */
    int64_t version;
    /** Size of the value. */
    int64_t value_bytes;
    /** 0 = none. */
    int64_t lease;
    /** The serving member applied it no earlier, in seconds since 1970; 0 = not known. */
    int64_t earliest;
    /** The serving member applied it no later; 0 = not known. */
    int64_t latest;
};

/** Answers HistoryRequest. */
struct zetcd_history_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** The newest first. */
    const zetcd_key_change *changes;
    size_t changes_count;
    /** Older changes follow. */
    bool more;
    /**
     * Of the changes up to this revision only the newest is left; read its value at this revision.
     */
    int64_t compact_revision;
};

/**
 * Asks how many keys and bytes each child of a prefix has, as far as the caller may read them.
 * Since zetcd 0.4.0.
 */
struct zetcd_sizes_request {
    /** Empty = all keys. */
    zetcd_bytes prefix;
    /**
     * At most 8 bytes. Keys that have it behind the prefix count as one longer prefix; empty =
     * every key is a child.
     */
    zetcd_bytes separator;
    /** next of the previous page. */
    zetcd_bytes start;
    /** List only children with more bytes than this, live and history together. */
    int64_t larger_than;
    /** Answer from this member's store, which may be old. */
    bool serializable;
};

/** What a key takes, or all keys with a prefix. Bytes are those of keys and values. */
struct zetcd_child_size {
    /** The key or the prefix. A name of more than 470 bytes is cut there, and becomes a prefix. */
    zetcd_bytes key;
    /** It stands for all keys that begin with it. */
    bool is_prefix;
    /** Live keys. */
    int64_t keys;
    /** Of their newest revisions. */
    int64_t live_bytes;
    /** Earlier values and deletions that no compaction has removed yet. */
    int64_t old_revisions;
    /** Of those. */
    int64_t history_bytes;
};

/** Answers SizesRequest. The pages add up to the whole. */
struct zetcd_sizes_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Of all children of this page, listed or not. */
    zetcd_child_size total;
    /**
     * In the order of the keys. The first and the last are listed at any size: other pages may
     * have more of them.
     */
    const zetcd_child_size *children;
    size_t children_count;
    /** Children of this page, listed or not. */
    int64_t child_count;
    /** Where the next page starts; it is no key. Empty = this is the last page. */
    zetcd_bytes next;
    /** An estimate of the live keys on later pages. */
    int64_t keys_left;
};

/**
 * Asks for the keys that contain a text, as far as the caller may read them. Since zetcd 0.4.0.
 */
struct zetcd_search_request {
    /** Empty = all keys. */
    zetcd_bytes prefix;
    /** At most 1,024 bytes. Only keys that have this anywhere behind the prefix. */
    zetcd_bytes contains;
    /** Also keys that are deleted, until a compaction removes them. */
    bool deleted;
    /** next of the previous page. */
    zetcd_bytes start;
    /** At most 500; 0 = 100. */
    int64_t limit;
    /** 0 = each key as it is when its turn comes. */
    int64_t revision;
    /** Answer from this member's store, which may be old. */
    bool serializable;
};

/** A key that a search has found. */
struct zetcd_found_key {
    /** The whole key. */
    zetcd_bytes key;
    /** Of its last change. */
    int64_t revision;
    /** That change deleted it. */
    bool is_deleted;
};

/** Answers SearchRequest. A page that is not the last may be empty. */
struct zetcd_search_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** In the order of their first 470 bytes. */
    const zetcd_found_key *keys;
    size_t keys_count;
    /** Keys that this page has looked at. */
    int64_t searched;
    /** Where the next page starts; it is no key. Empty = this is the last page. */
    zetcd_bytes next;
    /** An estimate of the live keys on later pages. */
    int64_t keys_left;
};

/**
 * Asks for leases in the order of their ids, with the first keys that the caller may read. Since
 * zetcd 0.3.0.
 */
struct zetcd_lease_page_request {
    /** The first id. Negative ids follow the positive ones. */
    int64_t start;
    /** At most 500; 0 = 100. */
    int64_t limit;
    /** Keys that are listed for each lease, at most 100. */
    int64_t keys;
    /** Answer from this member's store, which may be old. */
    bool serializable;
};

/** A lease and its first keys. */
struct zetcd_listed_lease {
    /** Of the lease. */
    int64_t id;
    /** Seconds. */
    int64_t granted_ttl;
    /** Its keys that the caller may read, at most 100. */
    int64_t count;
    /** Counting stopped early, so there may be more. */
    bool is_partial;
    /** The first of them. */
    const zetcd_bytes *keys;
    size_t keys_count;
};

/** Answers LeasePageRequest. */
struct zetcd_lease_page_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Without those of which the caller may read no key, unless it may read all keys. */
    const zetcd_listed_lease *leases;
    size_t leases_count;
    /**
     * Where the next page starts; 0 = this is the last one. A page that is not the last may be
     * empty.
     */
    int64_t next;
};

/** Asks for the hash of the key-value history up to a revision (0 = current). */
struct zetcd_hash_kv_request {
    /** 0 = current. */
    int64_t revision;
};

/** Answers HashKVRequest; equal on all members at the same hash_revision. */
struct zetcd_hash_kv_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** CRC-32C over the history. */
    int64_t hash;
    /** Compact revision that the hash takes into account. */
    int64_t compact_revision;
    /** Revision up to which history was hashed. */
    int64_t hash_revision;
};

/** Transfers leadership; only the leader accepts it. */
struct zetcd_move_leader_request {
    /** A voter that does not lead. */
    uint64_t target_id;
};

/** Answers MoveLeaderRequest once the target leads. */
struct zetcd_move_leader_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Prepares the way back to the previous release, or ends that. Since zetcd 0.4.0. */
struct zetcd_downgrade_request {
    /** What to do. A zetcd_downgrade_action. */
    int64_t action;
    /** The previous release of zetcd, such as 0.3; CANCEL needs none. */
    zetcd_bytes version;
};

/** Answers DowngradeRequest; the verdict says when the members are ready. */
struct zetcd_downgrade_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** The members prepare, or have prepared, the way back. */
    bool is_enabled;
};

/** Lists the alarms that are on, or turns one on or off for the whole cluster. */
struct zetcd_alarm_request {
    /** What to do. A zetcd_alarm_action. */
    int64_t action;
    /** Member that the alarm concerns, 0 = not known which; not looked at by get. */
    uint64_t member_id;
    /** To list: NONE means all. A zetcd_alarm_type. */
    int64_t alarm;
};

/** Answers AlarmRequest: the alarms asked for, or the one that was changed, if it was. */
struct zetcd_alarm_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Sorted by alarm, then member. */
    const zetcd_alarm_member *alarms;
    size_t alarms_count;
};

/**
 * Gives the free pages of the serving member's store back to its file system, while it serves. The
 * server sets no deadline; a client that gives up does not stop it.
 */
struct zetcd_defragment_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** Answers DefragmentRequest once it is done. */
struct zetcd_defragment_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/**
 * Reads a part of a snapshot of the serving member. The first request, with id 0, makes the
 * snapshot and is answered when it is whole; each further one names it and the bytes read so far.
 * All go to one session's member. The parts, put together, are a snapshot file of etcd: a bbolt
 * database, and the SHA-256 of it in the last 32 bytes. A snapshot that nobody reads on for 60 s
 * is dropped.
 */
struct zetcd_snapshot_read_request {
    /** 0 = begin one. */
    int64_t id;
    /** Bytes read so far. */
    int64_t offset;
};

/** Answers SnapshotReadRequest; the snapshot is gone once its last part has been sent. */
struct zetcd_snapshot_read_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Names the snapshot in the requests that follow. */
    int64_t id;
    /** Bytes of the whole file, the SHA-256 at its end included. */
    int64_t total_bytes;
    /** The bytes at the offset, at most 256 KiB. */
    zetcd_bytes blob;
    /** Version of what is in the file, as etcd names it. */
    zetcd_bytes version;
};

/** An alarm that is on. */
struct zetcd_alarm_member {
    /** 0 = it is not known which member. */
    uint64_t member_id;
    /** What is wrong. A zetcd_alarm_type. */
    int64_t alarm;
};

/** Turns authentication on. There must be a user root with the role root. */
struct zetcd_auth_enable_request {
    /** Void: the server makes the key that signs tokens. */
    zetcd_bytes token_key;
};

/** Answers AuthEnableRequest. */
struct zetcd_auth_enable_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Turns authentication off. Every token becomes void. */
struct zetcd_auth_disable_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** Answers AuthDisableRequest. */
struct zetcd_auth_disable_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Asks whether authentication is on. */
struct zetcd_auth_status_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** Answers AuthStatusRequest. */
struct zetcd_auth_status_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Whether authentication is on. */
    bool is_enabled;
    /** Raised by each change of users, roles and permissions. */
    int64_t auth_revision;
};

/** Logs the session in: from the answer on it is the user's. A later one changes the user. */
struct zetcd_authenticate_request {
    /** Name of the user. */
    zetcd_bytes name;
    /** Unencrypted; see 12. */
    zetcd_bytes password;
};

/** Answers AuthenticateRequest. */
struct zetcd_authenticate_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** May go into the HELLO of other sessions. */
    zetcd_bytes token;
};

/** Makes a user. */
struct zetcd_user_add_request {
    /** Name of the user. */
    zetcd_bytes name;
    /** Unencrypted; at most 72 bytes. */
    zetcd_bytes password;
    /** The user logs in by certificate only. */
    bool no_password;
    /** Void: the server hashes the password. */
    zetcd_bytes password_hash;
};

/** Answers UserAddRequest. */
struct zetcd_user_add_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Asks for the roles of a user. */
struct zetcd_user_get_request {
    /** Name of the user. */
    zetcd_bytes name;
};

/** Answers UserGetRequest. */
struct zetcd_user_get_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Names, sorted. */
    const zetcd_bytes *roles;
    size_t roles_count;
};

/** Asks for the names of all users. */
struct zetcd_user_list_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** Answers UserListRequest. */
struct zetcd_user_list_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Names, sorted. */
    const zetcd_bytes *users;
    size_t users_count;
};

/** Deletes a user. */
struct zetcd_user_delete_request {
    /** Name of the user. */
    zetcd_bytes name;
};

/** Answers UserDeleteRequest. */
struct zetcd_user_delete_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Gives a user another password. The user's earlier tokens become void. */
struct zetcd_user_change_password_request {
    /** Name of the user. */
    zetcd_bytes name;
    /** Unencrypted; at most 72 bytes. */
    zetcd_bytes password;
    /** A hash of bcrypt; counts if password is empty. */
    zetcd_bytes password_hash;
};

/** Answers UserChangePasswordRequest. */
struct zetcd_user_change_password_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Gives a role to a user. */
struct zetcd_user_grant_role_request {
    /** Name of the user. */
    zetcd_bytes user;
    /** Name of the role. */
    zetcd_bytes role;
};

/** Answers UserGrantRoleRequest. */
struct zetcd_user_grant_role_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Takes a role from a user. */
struct zetcd_user_revoke_role_request {
    /** Name of the user. */
    zetcd_bytes name;
    /** Name of the role. */
    zetcd_bytes role;
};

/** Answers UserRevokeRoleRequest. */
struct zetcd_user_revoke_role_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Makes a role. */
struct zetcd_role_add_request {
    /** Name of the role. */
    zetcd_bytes name;
};

/** Answers RoleAddRequest. */
struct zetcd_role_add_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Asks for the permissions of a role. */
struct zetcd_role_get_request {
    /** Name of the role. */
    zetcd_bytes role;
};

/** Answers RoleGetRequest. */
struct zetcd_role_get_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Sorted by key. */
    const zetcd_permission *permissions;
    size_t permissions_count;
};

/** Asks for the names of all roles. */
struct zetcd_role_list_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** Answers RoleListRequest. */
struct zetcd_role_list_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Names, sorted. */
    const zetcd_bytes *roles;
    size_t roles_count;
};

/** Deletes a role, and takes it from every user. */
struct zetcd_role_delete_request {
    /** Name of the role. */
    zetcd_bytes role;
};

/** Answers RoleDeleteRequest. */
struct zetcd_role_delete_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Gives a permission to a role. It replaces one for the same range. */
struct zetcd_role_grant_permission_request {
    /** Name of the role. */
    zetcd_bytes name;
    /** What is allowed; must not be nil. */
    const zetcd_permission *permission;
};

/** Answers RoleGrantPermissionRequest. */
struct zetcd_role_grant_permission_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Takes the permission for exactly this range from a role. */
struct zetcd_role_revoke_permission_request {
    /** Name of the role. */
    zetcd_bytes role;
    /** As it was granted. */
    zetcd_bytes key;
    /** As it was granted. */
    zetcd_bytes range_end;
};

/** Answers RoleRevokePermissionRequest. */
struct zetcd_role_revoke_permission_response {
    /** Where the store stood. */
    zetcd_response_header header;
};

/** Allows to read or write one key or a range. */
struct zetcd_permission {
    /** What is allowed. A zetcd_permission_type. */
    int64_t type;
    /** First key; must not be empty. */
    zetcd_bytes key;
    /** As in RangeRequest. */
    zetcd_bytes range_end;
};

/**
 * How much one user may use, or everybody together below a prefix. Either user or prefix is given;
 * 0 means no limit.
 */
struct zetcd_limit {
    /** Name of the user. */
    zetcd_bytes user;
    /** What keys begin with; at most 470 bytes. */
    zetcd_bytes prefix;
    /** Requests a second, at each gateway. */
    int64_t requests;
    /** Open watchers, at each gateway. */
    int64_t watches;
    /** Leases that the user was granted and that still exist; not for a prefix. */
    int64_t leases;
    /** Keys below the prefix, or in the ranges that the roles of the user may write. */
    int64_t keys;
    /** Bytes of these keys and their newest values. */
    int64_t stored_bytes;
    /** Bytes that puts may write a second, at each gateway. */
    int64_t write_rate;
    /** Keys that one request of the user may visit; not for a prefix. */
    int64_t request_keys;
    /** Bytes of keys and values in one response to the user; not for a prefix. */
    int64_t response_bytes;
    /** Open connections of the user, at each gateway; not for a prefix. */
    int64_t connections;
};

/** Sets the limit of a user or a prefix, in place of an earlier one. See 5.9. */
struct zetcd_limit_set_request {
    /** One without numbers removes the limit. */
    zetcd_limit limit;
};

/** Answers LimitSetRequest. */
struct zetcd_limit_set_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** The limit until now; nil: there was none. */
    const zetcd_limit *before;
};

/** Asks for all limits. */
struct zetcd_limit_list_request {
    /** Nothing: C wants a field. */
    bool unused;
};

/** Answers LimitListRequest. */
struct zetcd_limit_list_response {
    /** Where the store stood. */
    zetcd_response_header header;
    /** Users first, each kind sorted. */
    const zetcd_limit_use *limits;
    size_t limits_count;
};

/** A limit, and how much of it is used. */
struct zetcd_limit_use {
    /** The limit. */
    zetcd_limit limit;
    /** Leases of the user, if they have a limit. */
    int64_t leases;
    /** Keys that count for the limit, if keys or bytes have a limit. */
    int64_t keys;
    /** Their bytes. */
    int64_t stored_bytes;
    /** False: what was there before the limit is still being counted. */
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

/** Reads a key or the range [key, range_end). */
ZETCD_CALL(range, ZETCD_RANGE_REQUEST)
/** Writes one key. */
ZETCD_CALL(put, ZETCD_PUT_REQUEST)
/** Writes one key with a lease of its own. See 5.8. */
ZETCD_CALL(put_ttl, ZETCD_PUT_TTL_REQUEST)
/** Deletes a key or a range. */
ZETCD_CALL(delete_range, ZETCD_DELETE_RANGE_REQUEST)
/** Compares, then executes one of two lists of operations atomically. */
ZETCD_CALL(txn, ZETCD_TXN_REQUEST)
/** Drops the history before revision. */
ZETCD_CALL(compaction, ZETCD_COMPACTION_REQUEST)
/** Creates a lease. */
ZETCD_CALL(lease_grant, ZETCD_LEASE_GRANT_REQUEST)
/** Ends a lease and deletes its keys in one revision. */
ZETCD_CALL(lease_revoke, ZETCD_LEASE_REVOKE_REQUEST)
/** Renews a lease; answered by the leader's lessor, never proposed. */
ZETCD_CALL(lease_keep_alive, ZETCD_LEASE_KEEP_ALIVE_REQUEST)
/** Asks for the remaining TTL; answered by the leader's lessor, never proposed. */
ZETCD_CALL(lease_time_to_live, ZETCD_LEASE_TIME_TO_LIVE_REQUEST)
/** Lists the leases of the serving member; linearizable in zetcd. */
ZETCD_CALL(lease_leases, ZETCD_LEASE_LEASES_REQUEST)
/** Lists the members. */
ZETCD_CALL(member_list, ZETCD_MEMBER_LIST_REQUEST)
/** Asks the serving member for its own status; needs no leader. */
ZETCD_CALL(status, ZETCD_STATUS_REQUEST)
/** Asks for the hash of the key-value history up to a revision (0 = current). */
ZETCD_CALL(hash_kv, ZETCD_HASH_KV_REQUEST)
/** Transfers leadership; only the leader accepts it. */
ZETCD_CALL(move_leader, ZETCD_MOVE_LEADER_REQUEST)
/** Lists the alarms that are on, or turns one on or off for the whole cluster. */
ZETCD_CALL(alarm, ZETCD_ALARM_REQUEST)
/** Adds a member; it has no name until it has started. */
ZETCD_CALL(member_add, ZETCD_MEMBER_ADD_REQUEST)
/** Removes a member for good: its id never comes back. */
ZETCD_CALL(member_remove, ZETCD_MEMBER_REMOVE_REQUEST)
/** Tells the cluster where a member is reached from now on. */
ZETCD_CALL(member_update, ZETCD_MEMBER_UPDATE_REQUEST)
/** Makes a voter of a learner that has caught up with the leader. */
ZETCD_CALL(member_promote, ZETCD_MEMBER_PROMOTE_REQUEST)
/** Prepares the way back to the previous release, or ends that. Since zetcd 0.4.0. */
ZETCD_CALL(downgrade, ZETCD_DOWNGRADE_REQUEST)
/**
 * Gives the free pages of the serving member's store back to its file system, while it serves. The
 * server sets no deadline; a client that gives up does not stop it.
 */
ZETCD_CALL(defragment, ZETCD_DEFRAGMENT_REQUEST)
/**
 * Reads a part of a snapshot of the serving member. The first request, with id 0, makes the
 * snapshot and is answered when it is whole; each further one names it and the bytes read so far.
 * All go to one session's member. The parts, put together, are a snapshot file of etcd: a bbolt
 * database, and the SHA-256 of it in the last 32 bytes. A snapshot that nobody reads on for 60 s
 * is dropped.
 */
ZETCD_CALL(snapshot_read, ZETCD_SNAPSHOT_READ_REQUEST)
/** Turns authentication on. There must be a user root with the role root. */
ZETCD_CALL(auth_enable, ZETCD_AUTH_ENABLE_REQUEST)
/** Turns authentication off. Every token becomes void. */
ZETCD_CALL(auth_disable, ZETCD_AUTH_DISABLE_REQUEST)
/** Makes a user. */
ZETCD_CALL(user_add, ZETCD_USER_ADD_REQUEST)
/** Deletes a user. */
ZETCD_CALL(user_delete, ZETCD_USER_DELETE_REQUEST)
/** Gives a user another password. The user's earlier tokens become void. */
ZETCD_CALL(user_change_password, ZETCD_USER_CHANGE_PASSWORD_REQUEST)
/** Gives a role to a user. */
ZETCD_CALL(user_grant_role, ZETCD_USER_GRANT_ROLE_REQUEST)
/** Takes a role from a user. */
ZETCD_CALL(user_revoke_role, ZETCD_USER_REVOKE_ROLE_REQUEST)
/** Makes a role. */
ZETCD_CALL(role_add, ZETCD_ROLE_ADD_REQUEST)
/** Deletes a role, and takes it from every user. */
ZETCD_CALL(role_delete, ZETCD_ROLE_DELETE_REQUEST)
/** Gives a permission to a role. It replaces one for the same range. */
ZETCD_CALL(role_grant_permission, ZETCD_ROLE_GRANT_PERMISSION_REQUEST)
/** Takes the permission for exactly this range from a role. */
ZETCD_CALL(role_revoke_permission, ZETCD_ROLE_REVOKE_PERMISSION_REQUEST)
/** Asks whether authentication is on. */
ZETCD_CALL(auth_status, ZETCD_AUTH_STATUS_REQUEST)
/** Logs the session in: from the answer on it is the user's. A later one changes the user. */
ZETCD_CALL(authenticate, ZETCD_AUTHENTICATE_REQUEST)
/** Asks for the roles of a user. */
ZETCD_CALL(user_get, ZETCD_USER_GET_REQUEST)
/** Asks for the names of all users. */
ZETCD_CALL(user_list, ZETCD_USER_LIST_REQUEST)
/** Asks for the permissions of a role. */
ZETCD_CALL(role_get, ZETCD_ROLE_GET_REQUEST)
/** Asks for the names of all roles. */
ZETCD_CALL(role_list, ZETCD_ROLE_LIST_REQUEST)
/** Sets the limit of a user or a prefix, in place of an earlier one. See 5.9. */
ZETCD_CALL(limit_set, ZETCD_LIMIT_SET_REQUEST)
/** Asks for all limits. */
ZETCD_CALL(limit_list, ZETCD_LIMIT_LIST_REQUEST)
/**
 * Asks who has used the cluster in the last minute; for administrators, needs no leader. Since
 * zetcd 0.4.0.
 */
ZETCD_CALL(top, ZETCD_TOP_REQUEST)
/**
 * Asks for the serving member's verdict on the cluster; needs neither a leader nor a user. Since
 * zetcd 0.3.0.
 */
ZETCD_CALL(health, ZETCD_HEALTH_REQUEST)
/**
 * Keeps the writes of a session, up to a request id, from being executed from now on. Since zetcd
 * 0.3.0.
 */
ZETCD_CALL(fence, ZETCD_FENCE_REQUEST)
/**
 * Asks the serving member for its verdict, the members' processes and the last hour; needs no
 * leader. Since zetcd 0.3.0.
 */
ZETCD_CALL(overview, ZETCD_OVERVIEW_REQUEST)
/**
 * Asks for one level of the keys below a prefix, as far as the caller may read them. Since zetcd
 * 0.3.0.
 */
ZETCD_CALL(children, ZETCD_CHILDREN_REQUEST)
/** Asks for the changes of one key, the newest first. Since zetcd 0.3.0. */
ZETCD_CALL(history, ZETCD_HISTORY_REQUEST)
/**
 * Asks for leases in the order of their ids, with the first keys that the caller may read. Since
 * zetcd 0.3.0.
 */
ZETCD_CALL(lease_page, ZETCD_LEASE_PAGE_REQUEST)
/**
 * Asks how many keys and bytes each child of a prefix has, as far as the caller may read them.
 * Since zetcd 0.4.0.
 */
ZETCD_CALL(sizes, ZETCD_SIZES_REQUEST)
/**
 * Asks for the keys that contain a text, as far as the caller may read them. Since zetcd 0.4.0.
 */
ZETCD_CALL(search, ZETCD_SEARCH_REQUEST)

#undef ZETCD_CALL
#endif
