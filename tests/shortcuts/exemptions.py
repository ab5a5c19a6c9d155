"""The things that tests/tidy/caches.py takes for caches although they need no switch and no audit, by reason."""

EXEMPTIONS = {
    "These only put off building a constant of the process, or one for each class.": """
        api.mapping.equality:_field_getter api.mapping.keys:key_test api.mapping.typed:_analyze
        gateway.rpc.json_mapping:_fields_by_name node.base.codec:_build_decoder node.base.codec:_classes_by_tag
        node.base.codec:_lenient_decoder node.drivers.gc_tuning:_c_library
        sql.base.system.relations:system_relations sql.base.text_formats.dates:_zone_spellings
        sql.functions.registry:SpecialFunction.signatures sql.functions.text_search.characters:_classes
        sql.planner.binding.rules:rules_of sql.storage.descriptor_encoding:_field_types
        sql.system.builtins:functions sql.system.builtins:oids_by_name sql.system.builtins:operators
        sql.system.groups:builtin_group sql.system.rows.builtin:_builtin_types sql.system.rows.builtin:_record_type
        sql.system.rows.tables:_layout loading:_finder sql.base.unicode:_known_run
        sql.base.text_formats.zone_versions:database_version sql.base.text_formats.zone_versions:zone_version
        sql.base.text_formats.zone_versions:coarse_database_version sql.base.zone_files:zone_file
        sql.base.text_formats.zone_versions:coarse_zone_version sql.base.zone_files:load_zone
        sql.functions.pg_library.patterns:word_character_count
        sql.parser.utility.trees:_reversed_fields node.base.optional_calls:_find_preadv2""",
    "These only put off building a part of an immutable object.": """
        api.sync:Transaction._twin
        backup.encryption:Passphrase.__init__ gateway.http.console.feed:Document.gzipped
        gateway.http.console.feed:Document.plain node.storage.state.verify:StateVerifier.has_long_keys
        ranges.placement.scheduler.topology:Topology._variants
        sql.base.settings:Settings.path_inputs sql.executor.pushed.operators:PushedPlan.__init__
        sql.executor.pushed.offset:build_offset_scan
        sql.executor.query.join_fallback:build_bounded_lookups sql.planner.routines.functions:Function.program
        sql.executor.query.alternation:Alternation.wrap sql.planner.insert_rows:InsertRows._draw_order
        sql.pushdown.columns:ColumnExpression._function sql.pushdown.columns:Source.read
        sql.storage.privileges:Access.roles sql.storage.privileges:Access.user
        sql.storage.row_decoder:compile_decoder sql.system.catalog:CatalogObjects._groups
        sql.system.catalog:CatalogObjects._named sql.system.catalog:CatalogObjects.all_owners
        sql.system.catalog:CatalogObjects.sequences sql.system.catalog:CatalogObjects.tables
        sql.system.groups:ObjectGroup.types sql.parser.templates:Lifted.written
        sql.system.roles:ShownRoles.oids sql.system.roles:ShownRoles.users""",
    "These hold state, so a second computation would be wrong.": """
        api.mapping.shapes:ShapeBuilder._seen
        backup.repository:Repository.storage dbapi.aio.databases:_directories
        gateway.etcd.accounts:Accounts._by_user node.liveness.support:SupportManager._peers
        node.storage.log.index:LogIndex.logs ranges.state.timestamp_cache:SpanTimestampCache
        ranges.placement.scheduler.teams.formation:Teams._copysets
        ranges.placement.scheduler.teams.formation:Teams._divisions
        runtime.sql_workspace:_process_pool sql.base.cache:_ALL_CACHES
        sql.executor.generation.session_functions:SessionCalls._drawn
        sql.executor.generation.session_functions:SessionCalls.system sql.executor.writes.queue:EventRunner._finders
        sql.planner.context:OuterScope.correlated sql.planner.insert_rows:InsertRows._defaults
        sql.planner.sets.select_list:SetPlanner._values sql.planner.subquery:ClauseBinder.bound_subqueries
        sql.postgres.engine:PostgresEngine.feed sql.session.resources:EngineResources.counters
        sqlalchemy.joining:_AsyncOwner.info txn.contention.lock_table:LockTable.owners
        txn.contention.lock_table:LockTable.queues txn.gc.hold_service:HoldService._database
        txn.watch.hub:WatchHub._repairs txn.watch.hub:WatchHub.by_message txn.leases.client:LeaseClient._salt
        txn.sequences.windows:SequenceWindows._database txn.watch.service:WatchService._subscriptions""",
    "These are the view that one statement, request or round has of its inputs, and end with it.": """
        ranges.placement.scheduler.projection:ProjectedView._movable_by_node
        ranges.placement.scheduler.projection:ProjectedView.relevant_labels
        ranges.placement.scheduler.rules.span_map:RuleMap._toggle
        sql.functions.text_search.headlines:_Document.__init__
        sql.system.context:SystemContext.is_dump
        sql.system.context:SystemContext.qualifies_names
        sql.system.context:SystemContext.searched sql.system.rows.tables:statement_tables txn.etcd.view:View.stored""",
    "These are the tables of one search for a plan. Without them it takes exponential time.": """
        sql.optimizer.estimates.rows:Estimator._profiles sql.optimizer.estimates.rows:Estimator._tables
        sql.optimizer.search.join_methods:JoinStep._lookup sql.optimizer.search.join_methods:JoinStep._subquery
        sql.optimizer.search.join_order:_OrderSearch._extensions sql.optimizer.search.paths:Search._best""",
    "These may be stale. A range checks each route, and statistics only choose among correct plans.": """
        ranges.routing.range_cache:RangeCache sql.executor.statistics.cache:StatisticsCache
        txn.client.connection.client:Client.range_cache""",
}
