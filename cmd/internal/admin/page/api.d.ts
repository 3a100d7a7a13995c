// Written from cmd/internal/api by this package's test: go test ./cmd/internal/admin/page -args -rewrite

declare namespace api {
  interface Error {
    error: string;
    reason: string;
    faults?: string[];
  }
  interface Page {
    filtered_count: number;
    item_count: number;
    items: any;
    page: number;
    page_count: number;
    page_size: number;
    total_count: number;
  }
  interface Health {
    status: string;
    reason?: string;
    alarms?: Alarm[];
    port?: number;
    protocol?: string;
    missing?: any;
    ports?: number[];
    protocols?: string[];
    expired?: Expiring[];
    warnings?: string[];
  }
  interface Overview extends Traffic {
    management_version: string;
    rates_mode: string;
    exchange_types: Named[];
    product_name: string;
    product_version: string;
    rabbitmq_version: string;
    cluster_name: string;
    cluster_tags: Record<string, any>;
    disable_stats: boolean;
    enable_queue_totals: boolean;
    unavailable_vhosts?: string[];
    default_queue_type: string;
    is_op_policy_updating_enabled: boolean;
    node: string;
    object_totals: ObjectTotals;
    queue_totals: Record<string, any>;
    listeners: Listener[];
    contexts: Context[];
  }
  interface Traffic {
    message_stats: Record<string, any>;
    churn_rates: Record<string, any>;
  }
  interface Rate {
    rate: number;
    samples?: Sample[];
    avg?: number;
    avg_rate?: number;
  }
  interface Sample {
    sample: number;
    timestamp: number;
  }
  interface Context {
    node: string;
    description: string;
    path: string;
    ip: string;
    port: string;
  }
  interface ObjectTotals {
    channels: number;
    connections: number;
    consumers: number;
    exchanges: number;
    queues: number;
    retained_messages: number;
  }
  interface QueueTotals {
    messages: number;
    messages_ready: number;
    messages_unacknowledged: number;
  }
  interface Listener {
    node: string;
    protocol: string;
    ip_address: string;
    port: number;
  }
  interface Node {
    name: string;
    type: string;
    running: boolean;
    being_drained: boolean;
    os_pid: string;
    uptime: number;
    fd_used?: number;
    fd_total: number;
    sockets_used?: number;
    sockets_total?: number;
    mem_used?: number;
    mem_limit: number;
    mem_alarm: boolean;
    disk_free?: number;
    disk_free_limit: number;
    disk_free_alarm: boolean;
    proc_used?: number;
    proc_total: number;
    run_queue: number;
    processors: number;
    rates_mode: string;
    partitions: string[];
    exchange_types?: Named[];
    auth_mechanisms?: Named[];
    applications?: Application[];
    enabled_plugins: string[];
    rabbitmq_version?: string;
    db_dir?: string;
    not_ready?: string;
    outdated?: boolean;
    incomplete_replicas?: IncompleteReplica[];
    confirm_waits?: ConfirmWait[];
  }
  interface ConfirmWait {
    part: string;
    ms: number;
    slow: boolean;
  }
  interface Named {
    name: string;
    description: string;
    enabled: boolean;
  }
  interface Application {
    name: string;
    description: string;
    version: string;
  }
  interface QueueBasics {
    name: string;
    vhost: string;
    type: string;
    durable: boolean;
    auto_delete: boolean;
    exclusive: boolean;
    arguments: Record<string, any>;
    state: string;
    node: string;
    internal: boolean;
    policy: string | null;
    operator_policy: string | null;
    effective_policy_definition: Record<string, any>;
    leader?: string;
    members?: string[];
    online?: string[];
    delivery_limit?: any;
  }
  interface QueueWithTotals extends QueueBasics, QueueTotals {
  }
  interface Queue extends QueueBasics, QueueTotals, QueueBytes, QueueResidence, Partial<Stream> {
    messages_details: Rate;
    messages_ready_details: Rate;
    messages_unacknowledged_details: Rate;
    consumers: number;
    paused?: boolean;
    dead_letters?: boolean;
    messages_persistent: number;
    memory: number;
    consumer_capacity: number;
    consumer_utilisation: number;
    head_message_timestamp: number | null;
    idle_since?: string;
    single_active_consumer_tag: string | null;
    message_stats: Record<string, any>;
    waiting?: string;
    fragments?: QueueFragment[];
    message_groups?: MessageGroupCounts;
  }
  interface QueueFragment {
    group: number;
    messages_ready: number;
    messages_unacknowledged: number;
    consumers: number;
    max_length: number;
    max_length_bytes: number;
  }
  interface Stream {
    segments: number;
    first_timestamp: number;
    readers: Record<string, number>;
    first_offset: number;
    next_offset: number;
  }
  interface QueueBytes {
    message_bytes: number;
    message_bytes_ready: number;
    message_bytes_unacknowledged: number;
    message_bytes_persistent: number;
  }
  interface QueueResidence {
    messages_ram: number;
    messages_ready_ram: number;
    messages_unacknowledged_ram: number;
    messages_paged_out: number;
    message_bytes_ram: number;
    message_bytes_paged_out: number;
  }
  interface QueueDetails extends Queue {
    consumer_details: Consumer[];
    may: string[];
    exclusive_consumer_tag: string | null;
  }
  interface Exchange {
    name: string;
    vhost: string;
    type: string;
    durable: boolean;
    auto_delete: boolean;
    internal: boolean;
    arguments: Record<string, any>;
    policy: string | null;
    operator_policy: string | null;
    message_stats: Record<string, any>;
    messages_delayed?: number;
  }
  interface ExchangeDetails extends Exchange {
    may: string[];
  }
  interface Binding {
    source: string;
    vhost: string;
    destination: string;
    destination_type: string;
    routing_key: string;
    arguments: Record<string, any>;
    properties_key: string;
  }
  interface QueueRef {
    name: string;
    vhost: string;
  }
  interface Consumer extends Partial<Reading> {
    consumer_tag: string;
    queue: QueueRef;
    ack_required: boolean;
    exclusive: boolean;
    prefetch_count: number;
    active: boolean;
    activity_status: string;
    arguments: Record<string, any>;
    consumer_timeout: number;
    channel_details: ChannelRef;
  }
  interface Reading {
    offset: number;
    lag: number;
  }
  interface ChannelRef {
    name: string;
    connection_name: string;
    node: string;
    number: number;
    user: string;
    peer_host: string;
    peer_port: number;
  }
  interface Connection {
    type: string;
    name: string;
    user_provided_name?: string;
    container_id?: string;
    client_id?: string;
    node: string;
    user: string;
    owner?: string;
    vhost: string;
    protocol: string;
    state: string;
    ssl: boolean;
    peer_host: string;
    peer_port: number;
    host: string;
    port: number;
    channels: number;
    channel_max: number;
    frame_max: number;
    timeout: number;
    recv_oct: number;
    send_oct: number;
    connected_at: number;
    client_properties: Record<string, any>;
    auth_mechanism?: string;
    exact_resume: boolean;
    message_stats?: ConnectionStats;
    group?: number;
    user_who_performed_action: string;
  }
  interface Whoami {
    name: string;
    tags: string[];
  }
  interface Account extends Whoami {
    is_internal_user: boolean;
    principal: string;
  }
  interface Cluster {
    id: string;
    node: number;
    groups: number;
    ready: boolean;
    reason?: string;
    read_only?: string;
    version: string;
    members: Member[];
    removed?: number[];
    backup_age_seconds?: number;
    incomplete?: string;
    filling?: string;
    target_size?: number;
    awaits_peers?: boolean;
  }
  interface Member {
    id: number;
    address: string;
    role: string;
    leads: number[];
    running: boolean;
    state: string;
    alarms: string[];
    zone: string;
    weight: number;
    draining: boolean;
    replicas: number[];
    rabbitmq_name?: string;
  }
  interface NewMember {
    id: number;
    address: string;
    role?: string;
  }
  interface Transfer {
    group: number;
    id: number;
  }
  interface Group {
    group: number;
    leader: number;
    term: number;
    applied: number;
    fingerprint: string;
    role: string;
    commit: number;
    voters: number[];
    learners: number[];
    first_index: number;
    last_index: number;
    error?: string;
    rule: string;
    class: string;
    replicas: number;
    move?: ReplicaMove;
    outgoing_voters?: number[];
  }
  interface Fingerprint {
    group: number;
    applied: number;
    term: number;
    fingerprint: string;
  }
  interface AuditLine {
    time: string;
    node: string;
    site?: string;
    event: string;
    user?: string;
    by?: string;
    peer?: string;
    vhost?: string;
    text?: string;
    principal?: string;
    user_principal?: string;
    outcome?: string;
    count?: number;
    to?: string;
    messages?: string[];
  }
  interface AuditAsk {
    count: number;
    before: string;
    changes: boolean;
  }
  interface BackupPlan extends BackupEncryption {
    to: string;
    keep: number;
    every_seconds: number;
    verify_every_seconds: number;
    point_in_time: boolean;
    s3: BackupStore;
  }
  interface BackupEncryption {
    encrypt_to?: string[];
    unencrypted?: boolean;
  }
  interface BackupStore {
    endpoint?: string;
    region?: string;
    ca?: string;
    access_key?: string;
    secret_key?: string;
  }
  interface BackupStatus {
    state: string;
    plan?: BackupPlan;
    node?: string;
    backup?: string;
    until: string;
    overdue?: boolean;
    error?: string;
    verified: string;
    damaged?: string[];
    verify_error?: string;
    progress?: string;
  }
  interface BackupAccepted {
    warnings?: string[];
  }
  interface BackupReceipt {
    cluster: string;
    until: string;
  }
  interface BackupFile {
    name: string;
    bytes: number;
    written: string;
    archived?: boolean;
    fault?: string;
  }
  interface Shovel {
    name: string;
    vhost: string;
    type: string;
    node: string;
    state: string;
    reason?: string;
    timestamp: string;
    src_protocol?: string;
    src_uri?: string;
    src_queue?: string;
    src_exchange?: string;
    src_exchange_key?: string;
    src_address?: string;
    dest_protocol?: string;
    dest_uri?: string;
    dest_queue?: string;
    dest_exchange?: string;
    dest_exchange_key?: string;
    dest_address?: string;
    forwarded: number;
    pending: number;
    remaining: any;
  }
  interface FederationLink {
    id: string;
    node: string;
    vhost: string;
    type: string;
    upstream: string;
    uri: string;
    status: string;
    error?: string;
    timestamp: string;
    exchange?: string;
    upstream_exchange?: string;
    queue?: string;
    upstream_queue?: string;
    forwarded: number;
  }
  interface Capacity {
    memory?: ResourceUse;
    disk?: ResourceUse;
  }
  interface ResourceUse {
    used_bytes: number;
    limit_bytes: number;
    quota?: boolean;
    bytes_per_second: number | null;
    seconds_left: number | null;
    parts: ResourcePart[];
    queues: ResourcePart[];
  }
  interface ResourcePart {
    name: string;
    vhost?: string;
    bytes: number;
  }
  interface ConnectionRef {
    name: string;
    peer_host: string;
    peer_port: number;
  }
  interface ConnectionStats {
    publish: number;
    publish_details: Rate;
    deliver_get: number;
    deliver_get_details: Rate;
  }
  interface Channel {
    name: string;
    number: number;
    node: string;
    user: string;
    owner?: string;
    user_who_performed_action: string;
    vhost: string;
    state: string;
    confirm: boolean;
    transactional: boolean;
    prefetch_count: number;
    global_prefetch_count: number;
    consumer_count: number;
    messages_unacknowledged: number;
    messages_unconfirmed: number;
    messages_uncommitted: number;
    acks_uncommitted: number;
    connection_details: ConnectionRef;
  }
  interface ChannelDetails extends Channel {
    consumer_details: Consumer[];
  }
  interface Alarm {
    node: string;
    resource: string;
  }
  interface Expiring {
    node: string;
    listener: string;
    cert_file: string;
    subject: string;
    not_after: string;
    error?: string;
  }
  interface LoginAttempts {
    protocol: string;
    auth_attempts: number;
    auth_attempts_failed: number;
    auth_attempts_succeeded: number;
  }
  interface FeatureFlag {
    name: string;
    state: string;
    stability: string;
    provided_by: string;
    desc: string;
    doc_url: string;
  }
  interface DeprecatedFeature {
    name: string;
    state: string;
    deprecation_phase: string;
    provided_by: string;
    desc: string;
    doc_url: string;
  }
  interface Name {
    name: string;
  }
  interface GlobalParameter {
    name: string;
    value: any;
  }
  interface Definitions {
    rabbit_version?: string;
    rabbitmq_version?: string;
    product_name?: string;
    product_version?: string;
    rabbitmq_definition_format?: string;
    understudy_feature_level?: number;
    users: DefinedUser[];
    vhosts: DefinedVhost[];
    permissions: Permission[];
    topic_permissions: TopicPermission[];
    parameters: Parameter[];
    global_parameters: GlobalParameter[];
    policies: DefinedPolicy[];
    queues: DefinedQueue[];
    exchanges: DefinedExchange[];
    bindings: DefinedBinding[];
  }
  interface Imported {
    left_out: string[];
  }
  interface ImportPreview {
    made: Defined[];
    changed: Defined[];
    left: number;
    left_out: string[];
  }
  interface Defined {
    kind: string;
    vhost?: string;
    name: string;
    ends_logins?: boolean;
  }
  interface DefinedUser extends NewUser {
    limits: Record<string, number>;
  }
  interface DefinedVhost {
    name: string;
    description?: string;
    tags?: Tags;
    default_queue_type?: string;
    protected_from_deletion?: boolean;
    tracing?: boolean;
    fragments?: number;
    metadata?: NewVhost;
  }
  interface Parameter {
    component: string;
    vhost: string;
    name: string;
    value: any;
    exact?: Exact;
  }
  interface NewParameter {
    value: any;
  }
  interface DefinedPolicy extends NewPolicy {
    vhost: string;
    name: string;
    exact?: Exact;
  }
  interface DefinedQueue {
    name: string;
    vhost: string;
    durable: Bool;
    auto_delete: Bool;
    arguments: Record<string, any>;
    type?: string;
    exact?: Exact;
  }
  interface DefinedExchange {
    name: string;
    vhost: string;
    type: string;
    durable: Bool;
    auto_delete: Bool;
    internal: Bool;
    arguments: Record<string, any>;
    exact?: Exact;
  }
  interface DefinedBinding {
    source: string;
    vhost: string;
    destination: string;
    destination_type: string;
    routing_key: string;
    arguments: Record<string, any>;
    exact?: Exact;
  }
  interface Exact {
    legacy?: boolean;
    name?: number[];
    source?: number[];
    destination?: number[];
    routing_key?: number[];
    arguments?: number[];
    owner?: string;
    digest?: string;
    hashing?: string;
    position?: number;
  }
  interface NewDrill {
    keep_seconds: number;
  }
  interface Drill {
    id: string;
    running: boolean;
    step: string;
    copied_bytes: number;
  }
  interface DrillReport {
    id: string;
    result: string;
    by: string;
    started: number;
    seconds: number;
    node: number;
    cluster: string;
    primary: string;
    version: string;
    copy_version: string;
    feature_level: number;
    groups: DrillGroup[];
    vhosts: DrillVhost[];
    checks: DrillCheck[];
    not_tested: string[];
    kept_at?: string;
    kept_until?: number;
  }
  interface DrillGroup {
    group: number;
    index: number;
    stamp: number;
    fingerprint: string;
    bytes: number;
  }
  interface DrillVhost {
    name: string;
    queues: number;
    messages_ready: number;
    messages_unacknowledged: number;
    named_sessions: number;
  }
  interface DrillCheck {
    name: string;
    result: string;
    seconds: number;
    detail: string;
  }
  interface Encryption {
    nodes: NodeEncryption[];
  }
  interface NodeEncryption {
    node: string;
    state: string;
    key: string;
    encrypted_bytes: number;
    plain_bytes: number;
    pending_bytes: number;
    keys: EncryptionKey[];
    rewriting: boolean;
    rewritten_bytes: number;
    rewrite_error?: string;
    key_error?: string;
    error?: string;
  }
  interface EncryptionKey {
    id: string;
    bytes: number;
    needed: boolean;
  }
  interface Erasure {
    requested: string;
    sites: SiteErasure[];
    remaining?: string[];
    backups?: EarlierBackup[];
    backups_in?: string;
    backups_error?: string;
  }
  interface SiteErasure {
    cluster: string;
    name?: string;
    nodes: NodeErasure[];
  }
  interface NodeErasure {
    node: string;
    state: string;
    activity?: string;
    history_seconds: number;
    rewritten_bytes: number;
    kept?: string[];
  }
  interface EarlierBackup {
    id: string;
    until: string;
    bytes: number;
  }
  interface Truncation {
    before_offset?: number;
    before_time: string;
  }
  interface Truncated {
    removed: number;
    first_offset: number;
  }
  interface Explain {
    username?: string;
    password: string;
  }
  interface Explanation {
    accepted: boolean;
    backend: string;
    checks: LoginCheck[];
    user?: string;
    owner?: string;
    expires_at?: number;
    tags: string[];
    scopes: string[];
    ignored_scopes: IgnoredScope[];
    rights: Right[];
    rights_omitted?: boolean;
  }
  interface LoginCheck {
    name: string;
    passed: boolean;
    detail: string;
  }
  interface IgnoredScope {
    scope: string;
    reason: string;
  }
  interface Right {
    vhost: string;
    permission: string;
    name: string;
    routing_key?: string;
    scope?: string;
  }
  interface Failover {
    enabled: boolean;
    protected: boolean;
    summary: string;
    reason?: string;
    needs_standby?: boolean;
    needs_claim?: boolean;
    since: number;
    after_seconds: number;
    paused: boolean;
    paused_until?: number;
    active?: string;
    standby?: string;
    lossy_vhosts: string[];
    witness: FailoverWitness;
  }
  interface FailoverWitness {
    url: string;
    state: string;
    error?: string;
    contact_age_seconds: number | null;
    node_error?: string;
  }
  interface Contest {
    cause: string;
    reason: string;
    blocks: boolean;
    answered: boolean;
    active?: string;
  }
  interface StandbyRemoval {
    force?: boolean;
  }
  interface FailoverChange {
    after_seconds?: number;
    for_seconds?: number;
    force?: boolean;
  }
  interface HistoryReach {
    seconds: number;
    window_seconds: number;
    cause?: string;
    remedy?: string;
    bytes: number;
    limit_bytes: number;
  }
  interface IncompleteReplica {
    group: number;
    reason: string;
    blocked?: boolean;
  }
  interface Link {
    failover?: Failover;
    contest?: Contest;
    sites?: Record<string, string>;
    roster?: LinkSite[];
    source_generation?: number;
    role: string;
    cluster: string;
    generation: number;
    generation_cluster?: string;
    source?: string;
    fenced: boolean;
    fenced_reason?: string;
    split_brain_suspected: boolean;
    split_brain_reason?: string;
    groups: LinkGroup[];
    sources: LinkSource[];
    readers: LinkReader[];
    holds: LinkHold[];
    level: LinkLevel;
    switch: LinkSwitch | null;
  }
  interface LinkSwitch {
    id: string;
    step: string;
  }
  interface LinkLevel {
    now: number;
    reads: number;
    members: number;
    held_by?: string;
  }
  interface LinkPosition {
    index: number;
    term: number;
    stamp: number;
    hash: string;
  }
  interface LinkGroup {
    group: number;
    role: string;
    state: string;
    position: LinkPosition;
    lag_entries: number;
    lag_seconds: number;
    contact_age_seconds: number | null;
    complete_age_seconds: number | null;
    source_node?: string;
    mismatches: number;
    error: string | null;
  }
  interface LinkSource {
    address: string;
    contact_age_seconds: number | null;
    role?: string;
    fenced: boolean;
    error?: string;
    hold?: LinkHold;
  }
  interface LinkReader {
    name: string;
    standby?: string;
    idle_seconds: number;
    positions: ReaderPosition[];
  }
  interface ReaderPosition {
    group: number;
    index: number;
    behind_entries: number;
  }
  interface LinkHold {
    name: string;
    state: string;
    holding: boolean;
    reason?: string;
    silent_seconds: number;
    held_bytes: number;
    left_bytes: number;
    level: number;
  }
  interface Promotion {
    kind: string;
    cluster: string;
    source: string;
    generation: number;
    at: number;
    groups: PromotionGroup[];
    sessions_live: number;
    fence_delivered?: Record<string, boolean>;
    nothing_can_be_missing: boolean;
    fragmented_vhosts?: string[];
    complete_until?: number;
    incomplete?: string;
  }
  interface PromotionGroup {
    group: number;
    position: LinkPosition;
    fingerprint: string;
    lag_entries: number;
    last_contact: number | null;
    contact_age_seconds: number | null;
    missing_since: number | null;
    sessions_live: number;
  }
  interface Switchover {
    drain_seconds: number;
  }
  interface LinkPlan {
    failover?: Failover;
    role: string;
    source: string;
    planned: boolean;
    missing: string[];
    silent_seconds: number | null;
    refused?: boolean;
    loss_seconds: number | null;
    groups: LinkLoss[];
    complete_until?: number;
    fenced?: boolean;
    gives_up?: string;
    running: boolean;
    error?: string;
    switch: LinkSwitch | null;
    next?: NextCommand;
    source_site?: string;
    incomplete?: string;
    connections?: PlanConnections;
  }
  interface PlanConnections {
    exact: number;
    noticing: number;
    stranded?: number;
    unverified?: number;
    stranded_sidecars?: number;
    unverified_sidecars?: number;
    stranded_hosts?: string[];
    recent_direct_hosts?: number;
  }
  interface LinkLoss {
    group: number;
    state: string;
    lag_entries: number;
    loss_seconds: number | null;
  }
  interface VhostMode {
    vhost: string;
    mode: string;
    on_loss?: string;
    in_force: string;
    policy?: string;
    standby?: string;
    fragmented?: boolean;
  }
  interface LostPublish {
    vhost: string;
    user: string;
    owner?: string;
    session_id: string;
    session: number;
    dedup_id?: number[];
    publisher?: number[];
    sequence?: number;
  }
  interface MessageGroupCounts {
    key_source: string;
    in_flight_limit: number;
    groups: number;
    held: number;
    keyless: number;
  }
  interface MessageGroups extends MessageGroupCounts {
    largest: MessageGroup[];
    blocked: MessageGroup[];
  }
  interface MessageGroup {
    key: string;
    key_encoding: string;
    key_bytes: number;
    next: number;
    messages_ready: number;
    messages_unacknowledged: number;
    messages_retrying: number;
    blocked_since: number | null;
    holder: MessageGroupHolder | null;
  }
  interface MessageGroupHolder {
    consumer_tag: string;
    user: string;
    owner?: string;
    session: string | null;
    away: boolean;
    channel_details: ChannelRef;
  }
  interface MessageSearch {
    id?: string;
    correlation_id?: string;
    dedup_id?: string;
    trace_id?: string;
    header?: string;
    routing_key?: string;
    exchange?: string;
    topic?: string;
    address?: string;
    publisher?: string;
    client_id?: string;
    queue?: string;
    outcome?: string;
    since?: number;
    until?: number;
    limit?: number;
    after?: string;
    bodies?: boolean;
    destinations?: boolean;
  }
  interface MessageHistory {
    vhost: string;
    conditions: string;
    messages: FoundMessage[];
    from: number;
    until: number;
    complete: boolean;
    gaps: string[];
    next?: string;
    restricted: boolean;
    limited_by?: string;
    remedy?: string;
    hint?: string;
  }
  interface FoundMessage {
    ref: string;
    id: string;
    correlation_id: string;
    exchange: string;
    routing_key: string;
    bytes: number;
    events: MessageEvent[];
    now: MessageEvent[];
    notes: string[];
    message?: Message;
    destinations?: string[];
  }
  interface MessageEvent {
    time: number;
    kind: string;
    queue?: string;
    text: string;
    handle?: string;
    user?: string;
    consumer?: string;
    connection?: string;
    client?: string;
    session?: string;
  }
  interface SearchProgress {
    progress?: string;
    result?: MessageHistory;
    error?: string;
  }
  interface Republish {
    refs: string[];
    since?: number;
    to_queue?: string;
    destinations?: string[];
    run?: string;
    records?: number[][];
    former?: FormerState[];
    skip_missing?: boolean;
    skip_repeated?: boolean;
  }
  interface FormerState {
    lifetime?: number;
    shown?: ShownHead;
  }
  interface ShownHead {
    exchange: number[];
    routing_key: number[];
    properties: number[];
  }
  interface Republished {
    count: number;
    missing?: number;
    repeated?: number;
    not_lost?: number;
    error?: string;
  }
  type Bool = boolean;
  type Int = number;
  interface GetMessages {
    count: Int;
    ackmode: string;
    requeue?: Bool;
    encoding: string;
    truncate?: Int;
  }
  interface Message {
    payload_bytes: number;
    redelivered: boolean;
    exchange: string;
    routing_key: string;
    message_count: number;
    properties: Record<string, any>;
    payload: string;
    payload_encoding: string;
  }
  interface PublishMessage {
    routing_key: string;
    payload: string;
    payload_encoding: string;
    properties: MessageProperties;
  }
  interface MessageProperties {
    content_type: string | null;
    content_encoding: string | null;
    headers: Record<string, any>;
    delivery_mode: Int | null;
    priority: Int | null;
    correlation_id: string | null;
    reply_to: string | null;
    expiration: string | null;
    message_id: string | null;
    timestamp: Int | null;
    type: string | null;
    user_id: string | null;
    app_id: string | null;
    cluster_id: string | null;
  }
  interface Published {
    routed: boolean;
  }
  interface Peeked {
    total: number;
    messages: PeekedMessage[];
  }
  interface PeekedMessage extends Message {
    place: number;
    number: number;
    handle?: string;
  }
  interface Delivery {
    number: number;
    queue: QueueRef;
    since: number;
    size: number;
    redelivered: boolean;
    delivery_tag: number;
    consumer_tag: string;
    user: string;
    owner?: string;
    session: string | null;
    channel_details: ChannelRef;
  }
  interface NewMigration {
    mode: string;
    from?: string;
    from_admin?: string;
    queues?: string;
    prefetch?: number;
    accept_not_carried?: string;
  }
  interface Migration {
    vhost: string;
    mode: string;
    from: string;
    node: string;
    state: string;
    reason?: string;
    moved_here: number;
    moved_there: number;
    queues: MigratingQueue[];
    queues_unlisted: number;
    notes: string[];
    remaining: string[];
    stuck: string[];
    settled: boolean;
    blockers: string[];
    not_carried: string[];
    checking?: boolean;
    differences: string[];
  }
  interface MigratingQueue {
    name: string;
    ready_there: number;
    consumers_there: number;
    ready_here: number;
    consumers_here: number;
    towards?: string;
    obstacle?: string;
    stranded: number;
  }
  interface Agreed {
    parts: AgreedPart[];
    migrating?: boolean;
  }
  interface AgreedPart {
    origin: string;
    entries: number[];
  }
  interface Move {
    to: string;
    back: boolean;
    purge?: boolean;
    numbers: number[];
    reason: string;
    from: string;
    preview?: string;
    until: number;
  }
  interface Moved {
    messages: number;
    queues: MovedTo[];
    more: boolean;
    until: number;
    total: number;
    preview: string;
  }
  interface MovedTo {
    name: string;
    reason: string;
    messages: number;
    left: number;
    why?: string;
  }
  interface NextCommand {
    words: string[];
    at: string;
    if?: string;
  }
  interface Joining {
    node?: string;
  }
  interface Departure {
    stays?: boolean;
  }
  interface AlarmLimits {
    memory_high?: Amount;
    disk_free_min?: Amount;
  }
  interface Amount {
    bytes?: number;
    share_of_memory?: number;
  }
  interface NewQueue {
    durable: Bool | null;
    auto_delete: Bool;
    arguments: Record<string, any>;
  }
  interface NewExchange {
    type: string;
    durable: Bool | null;
    auto_delete: Bool;
    internal: Bool;
    arguments: Record<string, any>;
  }
  interface NewBinding {
    routing_key: string;
    arguments: Record<string, any>;
  }
  interface NewInvitation {
    valid_seconds: number;
  }
  interface Invitation {
    invitation: string;
    expires: number;
    addresses: string[];
    warnings: string[];
  }
  interface Pair {
    nodes: PairNode[];
    other: PairSite;
    follows: boolean;
  }
  interface PairSite {
    epoch: number;
    invitation: string;
    nodes: PairNode[];
    revoked?: string[];
  }
  interface PairNode {
    id: number;
    key: string;
    address: string;
    version: number;
  }
  interface Placement {
    balance: boolean;
    held?: string;
    moves: ReplicaMove[];
    plan: ReplicaMove[];
    unmet: UnmetRule[];
  }
  interface ReplicaMove {
    group: number;
    kind: string;
    from: number;
    to: number;
    reason: string;
    since?: number;
    step?: string;
    waiting?: string;
  }
  interface UnmetRule {
    rule: string;
    groups: number[];
    cause: string;
    remedy: string;
  }
  interface NewMove {
    group: number;
    from: number;
    to: number;
  }
  interface Balance {
    on: boolean | null;
  }
  interface NewGroups {
    rule: string;
    total: number;
  }
  interface Drain {
    node: number;
    draining: boolean;
    done: boolean;
    voter: boolean;
    leads: number[];
    replicas: number[];
    clients: number;
    moves: ReplicaMove[];
  }
  interface Policy {
    vhost: string;
    name: string;
    pattern: string;
    "apply-to": string;
    definition: Record<string, any>;
    priority: number;
  }
  interface NewPolicy {
    pattern: string | null;
    definition: Record<string, any>;
    "apply-to"?: string;
    priority: number;
  }
  interface VhostLimits {
    vhost: string;
    value: Record<string, number>;
  }
  interface NewLimits {
    value: Record<string, number>;
  }
  interface NewLimit {
    value: number | null;
  }
  interface Position {
    name: string;
    offset: number;
    lag: number;
    missed: number;
    readers: number;
    connection: string;
    moved: number;
  }
  interface PositionTarget {
    offset?: number;
    time: string;
  }
  interface Protection {
    protected: boolean;
    summary: string;
    gaps: string[];
    standby?: string;
    site?: string;
    automatic: boolean;
    vhosts: VhostLoss[];
    connections: PlanConnections | null;
    backup_age_seconds: number | null;
    last_promotion?: string;
  }
  interface VhostLoss extends VhostMode {
    loss_seconds: number | null;
  }
  interface Rejoin {
    state: string;
    reason?: string;
    former?: string;
    standby?: string;
  }
  type RepairAction = string;
  interface MessageSelection {
    queue?: string;
    exchange?: string;
    handles?: string[];
    id?: string;
    correlation_id?: string;
    header?: string;
    routing_key?: string;
    all?: boolean;
    to?: string;
    after?: string;
  }
  interface HeldMessage {
    handle: string;
    state: string;
    queue?: string;
    exchange?: string;
    due?: number;
    id: string;
    correlation_id: string;
    routing_key: string;
    bytes: number;
  }
  interface DelayedMessage extends HeldMessage {
    message: Message;
    encoded?: EncodedMessage;
  }
  interface EncodedMessage {
    routing_key: number[];
    properties: number[];
    body: number[];
  }
  interface DelayedPage {
    messages: DelayedMessage[];
    next?: string;
  }
  interface RepairedMessage extends HeldMessage {
    outcome: string;
    why?: string;
  }
  interface Repaired {
    complete: boolean;
    dry_run: boolean;
    done: number;
    messages: RepairedMessage[];
    next?: string;
    error?: string;
  }
  interface RetainedSelection {
    topic?: string;
    filter?: string;
    exchange?: string;
    after?: string;
    preview?: string;
  }
  interface RetainedMessage {
    topic: string;
    payload_bytes: number;
    qos: number;
    expires_at: number | null;
    user?: string;
  }
  interface RetainedPage {
    messages: RetainedMessage[];
    next?: string;
  }
  interface RetainedContent extends RetainedMessage {
    properties: Record<string, any>;
    payload: string;
    payload_encoding: string;
  }
  interface RetainedDeletion {
    messages: number;
    payload_bytes: number;
    forbidden: number;
    why?: string;
    next?: string;
    total?: number;
    preview?: string;
  }
  interface LinkSite {
    cluster: string;
    name?: string;
    role: string;
    chosen?: boolean;
    synchronous?: boolean;
    successor?: boolean;
  }
  interface Route {
    queues: string[];
    exchanges: string[];
    bindings: Binding[];
    alternates: Record<string, string>;
    delayed: string[];
    by_chance: boolean;
  }
  interface Session {
    id: string;
    user: string;
    owner?: string;
    vhost: string;
    state: string;
    node: string;
    connection: string;
    epoch: number;
    in_flight: number;
    channels: number;
    expiry: number;
    expires_at: number | null;
    exact?: boolean;
    waiting?: string;
  }
  interface NodeChoice {
    nodes?: number[];
    local?: boolean;
  }
  interface NodeSettings {
    node: string;
    error?: string;
    settings: Setting[];
    log_levels: LogLevel[];
    restart?: SettingChange[];
  }
  interface Setting {
    name: string;
    value: string;
    origin: string;
    reloadable: boolean;
  }
  interface SettingChange {
    name: string;
    from: string;
    to: string;
  }
  interface SettingDifference {
    name: string;
    values: Record<string, string>;
  }
  interface Reload extends NodeChoice {
    dry_run?: boolean;
  }
  interface Reloaded {
    node: string;
    changed?: SettingChange[];
    restart?: SettingChange[];
    notes?: string[];
  }
  interface LogLevel {
    component: string;
    level: string;
    until?: number;
  }
  interface LogLevelChange extends NodeChoice {
    components?: string[];
    level: string;
    seconds?: number;
  }
  interface SignInOption {
    id: string;
    label: string;
  }
  interface SignIn {
    id: string;
    page: string;
  }
  interface Redirect {
    url: string;
  }
  interface Status {
    verdict: string;
    summary: string;
    node: string;
    role: string;
    ready: boolean;
    active: boolean;
    site?: string;
    history_seconds: number;
    avoid?: string;
    incomplete?: string;
    filling?: string;
    awaits_peers?: boolean;
    reason?: string;
    quorum: Quorum;
    nodes: NodeStatus[];
    failover?: Failover;
    replication: Replication[];
    problems: Problem[];
    accepted: Problem[];
    unknown: string[];
    different_settings?: SettingDifference[];
  }
  interface Quorum {
    voters: number;
    reachable: number;
    tolerates: number;
    weakest_group?: number;
  }
  interface NodeStatus {
    id: number;
    name: string;
    state: string;
    contact_age_seconds: number | null;
    reason?: string;
    cut_off_from?: number[];
    incomplete_replicas?: IncompleteReplica[];
    zone?: string;
    proxy?: boolean;
    draining?: boolean;
    history?: HistoryReach;
    capacity?: Capacity;
  }
  interface Replication {
    name: string;
    role: string;
    state: string;
    site?: string;
    lag_seconds: number | null;
    lag_entries: number;
    contact_age_seconds: number | null;
  }
  interface SupportIndex {
    cluster: string;
    nodes: number[];
    keys?: string[];
    paired?: PairNode[];
    replicates: boolean;
  }
  interface SupportReport {
    version: string;
    role: string;
    files: SupportFile[];
  }
  interface SupportFile {
    name: string;
    description: string;
    data?: number[];
    missing?: string;
  }
  interface Upgrade {
    level: number;
    next: number;
    at: number | null;
    held_by: string[];
    readers: Reads[];
    postponed_until?: number;
  }
  interface UpgradePostponement {
    for_seconds: number;
  }
  interface Reads {
    name: string;
    version?: string;
    level: number;
  }
  interface Login {
    username: string;
    password: string;
  }
  interface User {
    name: string;
    password_hash: string;
    hashing_algorithm: string;
    tags: Tags;
    limits: Record<string, number>;
  }
  type Tags = string[];
  interface NewUser {
    name?: string;
    password?: string;
    password_hash?: string;
    hashing_algorithm?: string;
    tags?: Tags;
    overlap_seconds?: number;
  }
  interface BulkDelete {
    users: string[];
  }
  interface Permission {
    user: string;
    vhost: string;
    configure: string;
    write: string;
    read: string;
  }
  interface TopicPermission {
    user: string;
    vhost: string;
    exchange: string;
    write: string;
    read: string;
  }
  interface NewTopicPermission {
    user: string;
    vhost: string;
    exchange: string | null;
    write: string;
    read: string;
  }
  interface UserLimits {
    user: string;
    value: Record<string, number>;
  }
  interface Limit {
    value: number;
  }
  interface NewVhostMove {
    to_group?: number;
    fragments?: number;
  }
  interface VhostMove {
    step: string;
    from: number;
    to: number[];
    since: number;
    reason?: string;
    messages?: number;
    copied?: number;
    copied_bytes?: number;
  }
  interface NewVhostRestore {
    id: string;
    description?: string;
    tags?: Tags;
    default_queue_type?: string;
    dry_run?: boolean;
    in_place?: boolean;
    grants?: VhostGrant[];
    replaces?: string;
  }
  interface VhostGrant extends Permission {
    topics?: TopicPermission[];
    created: number;
  }
  interface VhostReplacement {
    id: string;
    replaces: string;
  }
  interface VhostRestorePart {
    id: string;
    first: number;
    items: number[];
  }
  interface VhostRestoreProgress {
    items: number;
    done: boolean;
  }
  interface Vhost extends VhostMetadata {
    name: string;
    id: string;
    group: number;
    class: string;
    fragments?: number;
    groups?: number[];
    metadata: VhostMetadata;
    cluster_state: Record<string, string>;
    tracing: boolean;
    messages: number;
    messages_ready: number;
    messages_unacknowledged: number;
    messages_details: Rate;
    messages_ready_details: Rate;
    messages_unacknowledged_details: Rate;
    message_stats: Record<string, any>;
    retained_messages: number;
    retained_bytes: number;
    stored_bytes: number;
    limits?: Record<string, number>;
    waiting?: string;
    restoring?: boolean;
    move?: VhostMove;
  }
  interface VhostMetadata {
    description: string;
    tags: string[];
    default_queue_type: string;
    protected_from_deletion: boolean;
  }
  interface NewVhost {
    name?: string;
    description?: string;
    tags?: Tags;
    default_queue_type?: string;
    protected_from_deletion?: boolean;
    fragments?: number;
    tracing?: boolean;
  }
  interface Problem {
    id: string;
    severity: string;
    since: number;
    node?: string;
    about?: string;
    vhost?: string;
    nodes?: string[];
    what: string;
    why: string;
    remedy: string;
    next?: NextCommand;
  }
  interface History {
    step_seconds: number;
    fields: string[];
    nodes: Record<string, number[][]>;
    totals: number[][];
    total_fields: string[];
  }
}
