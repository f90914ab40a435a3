# A repeated command keeps what it does not name. A pipe gets no readings of a partner's namesake.
invite site=acme company=bolt
set_device_again site=acme ignore=given topic=given reply=omitted
set_device_again site=acme ignore=omitted topic=omitted reply=given
edit_rule_again site=acme for=omitted
add_device site=acme device=truck kind=private
add_device site=acme device=freezer kind=private
share_again site=acme device=truck with=bolt until=omitted commands=omitted
share_again site=acme device=freezer with=bolt until=given commands=given
add_device site=bolt device=truck kind=public
prove_namesake device=truck by=acme
prove_namesake device=truck by=bolt
