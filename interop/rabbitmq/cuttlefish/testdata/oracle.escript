%% Asks RabbitMQ's parser. ERL_LIBS names RabbitMQ's plugins.
%%
%%   files FILE...      prints default_pass of each file in base64, or "refused"
%%   schemas FILE...    prints sample lines for each key, each with a tab and the terms that it becomes
%%
%% Some keys need a readable file, so the working directory must have one with the name "file".
-mode(compile).

main([Command | Files]) ->
    logger:set_primary_config(level, none),
    run(Command, Files).

run("files", Files) ->
    Schema = cuttlefish_schema:strings(
        [lists:concat(["{mapping, \"", Key, "\", \"rabbit.", Key, "\", []}.\n"])
         || Key <- ["default_pass", "cluster_name", "motd_file", "product.name"]]),
    [io:format("~s~n", [password(Schema, File)]) || File <- Files];
run("schemas", Files) ->
    {_, Mappings, _} = Schema = cuttlefish_schema:files(Files),
    io:put_chars(lists:usort(lists:append([lines(Schema, Mapping) || Mapping <- Mappings]))).

password(Schema, File) ->
    try
        [{rabbit, Settings}] = cuttlefish_generator:map(Schema, cuttlefish_conf:files([File])),
        base64:encode(unicode:characters_to_binary(proplists:get_value(default_pass, Settings)))
    catch _:_ -> "refused"
    end.

%% Returns a line for each kind of value that a key takes. Each name in the key is 1.
lines({Translations, Mappings, Validators}, Mapping) ->
    Target = cuttlefish_mapping:mapping(Mapping),
    Schema = {[T || T <- Translations, cuttlefish_translation:mapping(T) == Target],
              [M || M <- Mappings, cuttlefish_mapping:mapping(M) == Target],
              Validators},
    Key = [case Part of [$$ | _] -> "1"; _ -> Part end || Part <- cuttlefish_mapping:variable(Mapping)],
    lists:append([first_accepted(Schema, Key, Values) || Type <- cuttlefish_mapping:datatype(Mapping), Values <- samples(Type)]).

%% The modifier k sorts the keys of maps, whose order otherwise differs between runs.
first_accepted(_, _, []) -> [];
first_accepted(Schema, Key, [Value | Others]) ->
    case catch cuttlefish_generator:map(Schema, [{Key, Value}]) of
        Terms when is_list(Terms) -> [lists:flatten(io_lib:format("~s = ~s\t~0kp.~n", [lists:join(".", Key), Value, Terms]))];
        _ -> first_accepted(Schema, Key, Others)
    end.

%% Returns the kinds of value of a type, each as a list of candidates.
samples({enum, Values}) -> [[atom_to_list(Value)] || Value <- Values];
samples({atom, Value}) -> [[atom_to_list(Value)]];
samples({duration, _}) -> [["2m"]];
samples({list, _}) -> [["a, b"]];
samples(flag) -> [["on"], ["off"]];
samples(integer) -> [["8192", "7"]];
samples(float) -> [["0.5"]];
samples(bytesize) -> [["2MB"]];
samples(ip) -> [["127.0.0.1:8192"], ["::1:8192"]];
samples(Tagged) when Tagged == tagged_binary; Tagged == tagged_string -> [["encrypted:word"]];
samples(_) -> [["word", "file", ".", "https://example.com", "127.0.0.1", "2GB", "rabbit@host"]].
